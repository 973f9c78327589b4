import { deepEqual, equal, ok } from 'node:assert/strict'
import { test } from 'node:test'
import { rank, type Typed } from '../src/completion'
import { fluxCompletionAt } from '../src/flux/completion'
import { completionAt } from '../src/influxql/completion'
import { sqlCompletionAt } from '../src/sql/completion'

const CURSOR = '‸'

/** Completes at the mark, or else at the end. */
function complete<T>(completeAt: (text: string, at: number) => T, marked: string): T {
  const at = marked.includes(CURSOR) ? marked.indexOf(CURSOR) : marked.length
  return completeAt(marked.replace(CURSOR, ''), at)
}

const words = (marked: string): string[] => complete(fluxCompletionAt, marked)?.words ?? []

test('Flux offers the functions that begin with what is typed, and the members of imported packages', () => {
  deepEqual(fluxCompletionAt('data |> aggr', 12), { from: 8, to: 12, typed: 'aggr', words: ['aggregateWindow()'] })
  deepEqual(words('data |> highestm'), ['highestMax()'])
  deepEqual(words('data |> aggregateWindow(every: 1m, fn: med'), ['median'])
  deepEqual(words('data |> aggr‸(every: 1m)'), ['aggregateWindow'])
  deepEqual(words('import "types"\ntypes.'), ['isNumeric()', 'isType()'])
  deepEqual(words('import j "experimental/json"\nx = j.p'), ['parse()'])
  deepEqual(words('import "influxdata/influxdb/tasks"\nx = tas'), ['tasks'])
  for (const text of ['types.is', 'x = r.me', 'x = "me', '// me', 'filter(fn: (r', 'x = ', 'x = {me', 'f(fn: mean'])
    deepEqual(words(text), [], text)
})

test('after a pipe, Flux offers all functions that take one and no others, the common ones first', () => {
  const offered = words('import "strings"\nimport "influxdata/influxdb/schema"\ndata |> ')
  deepEqual(offered.slice(0, 3), ['range()', 'filter()', 'aggregateWindow()'])
  for (const word of ['bottom()', 'window()', 'yield()', 'schema']) ok(offered.includes(word), word)
  for (const word of ['from()', 'now()', 'int()', 'union()', 'inf', 'strings']) ok(!offered.includes(word), word)
  deepEqual(words('import "influxdata/influxdb/schema"\ndata |> schema.'), ['fieldsAsCols()'])
})

test('in a call, Flux offers the parameters that it has not been given', () => {
  deepEqual(words('data |> range('), ['start: ', 'stop: '])
  deepEqual(words('data |> range(‸)'), ['start: ', 'stop: '])
  deepEqual(words('range('), ['tables: ', 'start: ', 'stop: '])
  deepEqual(words('data |> range(start: int(v: 1), '), ['stop: '])
  deepEqual(words('data |> range(st‸, stop: now())'), ['start: '])
  deepEqual(words('data |> range(sto‸: now())'), ['stop'])
  deepEqual(words('import s "strings"\ns.repeat(v: "a", '), ['i: '])
  for (const text of ['data |> keep(columns: ["a", ', 'mine(', 'data |> map(fn: (r) => ({a: 1, '])
    deepEqual(words(text), [], text)
})

test('Flux looks names up in the bucket and the measurements of the pipeline', () => {
  const names = (marked: string): unknown => complete(fluxCompletionAt, marked)?.names
  const earlier = 'from(bucket: "x") |> filter(fn: (r) => r._measurement == "y")\n'
  const filter = `${earlier}from(bucket: "d") |> filter(fn: (r) => `
  deepEqual(names('from(bucket: '), { kind: 'buckets', bucket: undefined, measurements: [] })
  deepEqual(names(`${filter}r._measurement == "a`), { kind: 'measurements', bucket: 'bucket: "d"', measurements: [] })
  deepEqual(names(`${filter}r["_measurement"] == "a" and r._measurement != "b" and r["_field"] != `), {
    kind: 'fields',
    bucket: 'bucket: "d"',
    measurements: ['"a"'],
  })
  for (const text of [`${filter}r.host == "`, `${filter}r._field == "a"`]) equal(names(text), undefined, text)
})

test('SQL offers tables after FROM and JOIN', () => {
  const qualifier = (marked: string): unknown => {
    const found = complete(sqlCompletionAt, marked)
    return found?.kind === 'tables' ? (found.qualifier ?? '') : undefined
  }
  for (const text of ['select * from ', 'SELECT * FROM a JOIN "b', 'SELECT * FROM (SELECT 1) x, c', 'DESCRIBE '])
    equal(qualifier(text), '', text)
  equal(qualifier('SELECT * FROM "d/year".'), 'd/year')
  for (const text of ['SELECT * FROM a ', 'SELECT * FROM a GROUP BY b, ', 'SELECT * FROM a ORDER BY b DESC '])
    equal(qualifier(text), undefined, text)
})

test("SQL offers the columns of the statement's tables where an expression begins", () => {
  const tables = (marked: string): unknown => {
    const found = complete(sqlCompletionAt, marked)
    return found?.kind === 'columns' ? found.tables.map(({ qualifier = '', name }) => `${qualifier}.${name}`) : found
  }
  const from = 'FROM power AS p JOIN `d/year`.flow f USING (time)'
  deepEqual(tables(`SELECT avg(w‸) ${from}`), ['.power', 'd/year.flow'])
  deepEqual(tables(`SELECT p.‸ ${from}`), ['.power'])
  deepEqual(tables(`SELECT 1 ${from} WHERE 2 * f.l`), ['d/year.flow'])
  deepEqual(tables(`SELECT 1 ${from} ORDER BY power.`), ['.power'])
  for (const text of ['SELECT * ‸ FROM a', 'SELECT b AS c‸ FROM a', "SELECT 'b‸' FROM a", 'SELECT 1 FROM a WHERE $t'])
    equal(tables(text), undefined, text)
})

test('a choice replaces a whole quoted name, but never the text up to the quote of the next one', () => {
  const cases: [(text: string, at: number) => Typed | undefined, string, string][] = [
    [completionAt, 'SELECT "us‸ FROM "cpu"', '"us'],
    [completionAt, 'SELECT "us‸er" FROM "cpu"', '"user"'],
    [sqlCompletionAt, 'SELECT a, "us‸, "b"\nFROM cpu', '"us'],
    [sqlCompletionAt, 'SELECT `us‸er` FROM cpu', '`user`'],
    [fluxCompletionAt, 'from(bucket: "d‸)\n|> yield(name: "a")', '"d'],
    [fluxCompletionAt, 'from(bucket: "d‸ b")\n|> yield(name: "a")', '"d b"'],
  ]
  for (const [completeAt, marked, replaced] of cases) {
    const found = complete(completeAt, marked)
    equal(marked.replace(CURSOR, '').slice(found?.from, found?.to), replaced, marked)
  }
})

test('names that begin with what is typed come before those that only contain it', () => {
  const candidates = ['pump', 'x', 'Mp', 'Mp'].map((name) => ({ name, choice: `"${name}"` }))
  deepEqual(rank(candidates, 'mP'), ['"Mp"', '"pump"'])
})

test('a choice after an opening quote leaves the following text, even if the quotes happen to pair up', () => {
  const replaced = (completeAt: (text: string, at: number) => Typed | undefined, marked: string): string => {
    const { from, to } = complete(completeAt, marked) ?? {}
    return marked.replace(CURSOR, '').slice(from, to)
  }
  equal(replaced(fluxCompletionAt, 'from(bucket: "h‸) |> filter(fn: (r) => r.url == "http://x")'), '"h')
  equal(replaced(fluxCompletionAt, 'from(bucket: "h‸) |> to(bucket: "a\\"b")'), '"h')
  equal(replaced(fluxCompletionAt, 'from(bucket: "h‸)\n// a rack of 19"'), '"h')
  equal(replaced(sqlCompletionAt, 'SELECT * FROM "h‸ WHERE "a--b" = 1'), '"h')
  equal(replaced(fluxCompletionAt, 'from(bucket: "h‸ome") |> to(bucket: "b")'), '"home"')
  equal(replaced(sqlCompletionAt, 'SELECT * FROM "h‸ome"'), '"home"')
})
