import { deepEqual, equal, ok } from 'node:assert/strict'
import { test } from 'node:test'
import { errorToken } from '../src/explorer/error-marker'
import { FluxReader } from '../src/flux/csv'
import { fluxString } from '../src/flux/syntax'
import { usesRange, withRange } from '../src/influxql/range'
import { FormulaGuard } from '../src/result/formulas'
import { chartOf } from '../src/result/lines'
import { Table } from '../src/result/table'

const RANGE = '2020-01-01T00:00:00Z'
const RESULTS = [
  '#datatype,string,long,dateTime:RFC3339,dateTime:RFC3339,double,string,string',
  '#group,false,false,true,false,false,true,true',
  '#default,mean,,,,,,',
  ',result,table,_start,_time,_value,_field,host',
  `,,0,${RANGE},2020-01-01T00:01:00Z,-1.5,f,"a,""\r\n\r\n#"`,
  `,,0,${RANGE},2020-01-01T00:02:00Z,,f,"a,""\r\n\r\n#"`,
  `,,1,${RANGE},2020-01-01T00:01:00Z,-Inf,f,7`,
  '',
  '#datatype,string,long,unsignedLong,boolean,string',
  '#group,false,false,false,false,false',
  '#default,other,,,,',
  ',result,table,n,b,s',
  ',,0,18446744073709551615,true,=1',
  '',
  '',
].join('\r\n')

/** Reads a text in pieces of one size. */
function read(text: string, size: number): { reader: FluxReader; tables: Map<string | undefined, Table> } {
  const reader = new FluxReader()
  const tables = new Map<string | undefined, Table>()
  for (let at = 0; at < text.length; at += size) {
    for (const { name, series = [] } of reader.push(text.slice(at, at + size))) {
      const table = tables.get(name) ?? new Table('flux')
      tables.set(name, table)
      for (const part of series) table.add(part)
    }
  }
  return { reader, tables }
}

test('results have the same typed rows however the response is split', () => {
  for (let size = 1; size <= RESULTS.length; size++) {
    const { reader, tables } = read(RESULTS, size)
    const found = [...tables].map(([name, table]) => [name, [...table.series()].map(({ rows }) => rows)])
    const host = 'a,"\r\n\r\n#'
    const first = [
      ['2020-01-01T00:01:00Z', -1.5, 'f', host, RANGE],
      ['2020-01-01T00:02:00Z', null, 'f', host, RANGE],
    ]
    deepEqual(found, [
      ['mean', [first, [['2020-01-01T00:01:00Z', Number.NEGATIVE_INFINITY, 'f', '7', RANGE]]]],
      ['other', [[[18446744073709551615n, true, '=1']]]],
    ])
    ok(reader.isComplete)
  }
})

test('each table is a line over _time', () => {
  const chart = chartOf(read(RESULTS, 100).tables.get('mean') ?? new Table())
  equal(chart?.times.length, 2)
  equal(chart?.lines[1]?.label, 'host=7')
})

test('a late error or a missing end is noticed', () => {
  const error = '#datatype,string,string\r\n#group,true,true\r\n#default,,\r\n,error,reference\r\n,"a, b",\r\n\r\n'
  equal(read(RESULTS + error, 9).reader.failure, 'a, b')
  equal(read(RESULTS.slice(0, -2), 9).reader.isComplete, false)
})

test('formulas are protected in lines that end with CRLF', () => {
  const guard = new FormulaGuard()
  equal(guard.push(',"a"\r\n,-1\r\n,=1\r\n'), ',"a"\r\n,-1\r\n,\'=1\r\n')
  ok(guard.isComplete)
})

test('the range replaces its variables, but not text or a v of the script', (context) => {
  context.mock.method(Date, 'now', () => 7_200_000)
  const script = 'f(a: v.timeRangeStart, b: v.timeRangeStop, c: r["a"] / v.windowPeriod)'
  equal(withRange(script, { last: '1h' }, 'flux'), 'f(a: 1970-01-01T01:00:00.000Z, b: now(), c: r["a"] / 10s)')
  const times = 'f(a: 1970-01-01T00:00:00.000Z, b: 1970-01-01T00:05:00.000Z, c: r["a"] / 10s)'
  equal(withRange(script, { from: 0, to: 300_000 }, 'flux'), times)
  for (const text of [
    '"v.windowPeriod" =~ /v.windowPeriod/ // v.windowPeriod',
    'dev.windowPeriod + r.v.windowPeriod',
    `option v = {windowPeriod: 1m}\n${script}`,
  ]) {
    equal(withRange(text, { last: '1h' }, 'flux'), text)
    equal(usesRange(text, 'flux'), false)
  }
})

test('the window on the Query page is that of a dashboard, which follows the range that the script reads', () => {
  const windowOf = (start: string, last: string) =>
    withRange(`range(start: ${start}) |> f(every: v.windowPeriod)`, { last }, 'flux').split('every: ')[1]

  deepEqual(
    [
      windowOf('v.timeRangeStart', '1h'),
      windowOf('v.timeRangeStart', '24h'),
      windowOf('-7d', '1h'),
      windowOf('-9s', '1h'),
    ],
    ['10s)', '4m)', '30m)', '25ms)'],
  )
})

test('an error is marked where it stands in the editor', () => {
  const script = 'x\nrange(start: v.timeRangeStart) |> nope()'
  equal(errorToken('line 2, column 43: unknown function', script, { last: '1h' }, 'flux')?.text, 'nope')
})

test('a name stays text in a string literal', () => {
  equal(fluxString('a"\\\n$ $'.concat('{b}')), '"a\\"\\\\\\n$ \\$'.concat('{b}"'))
})
