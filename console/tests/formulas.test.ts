import { equal } from 'node:assert/strict'
import { test } from 'node:test'
import { FormulaGuard } from '../src/result/formulas'

test('formulas become text and everything else stays, wherever a piece ends', () => {
  const csv = '=1+1,"@SUM(A1,""x"")",+a,-2+3,"\t=1"\n-1.5e-7,"-3",-inf,,"a,=1\n=2",a=b\n'
  const expected = `'=1+1,"'@SUM(A1,""x"")",'+a,'-2+3,"'\t'=1"\n-1.5e-7,"-3",-inf,,"a,=1\n'=2",a=b\n`
  for (let end = 0; end <= csv.length; end++) {
    const guard = new FormulaGuard()
    equal(guard.push(csv.slice(0, end)) + guard.push(csv.slice(end)), expected)
    equal(guard.isComplete, true)
  }
})

test('text after a semicolon or a tab is no formula either', () => {
  const csv = 'done;=1+1;,"a; ""@b""",a\t-2,a;b=c\n'
  equal(new FormulaGuard().push(csv), `done;'=1+1;,"a;' ""@b""",a\t'-2,a;b=c\n`)
})
