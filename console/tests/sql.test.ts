import { deepEqual, equal } from 'node:assert/strict'
import { test } from 'node:test'
import { usesRange, withRange } from '../src/influxql/range'
import { tokens } from '../src/influxql/tokens'
import { languageOf } from '../src/language'
import { chartOf } from '../src/result/lines'
import { Table } from '../src/result/table'
import { CsvReader, columnNames } from '../src/sql/csv'

function tableOf(csv: string): Table {
  const [header = [], ...values] = new CsvReader().push(csv)
  const table = new Table('sql')
  table.add({ columns: columnNames(header), values })
  return table
}

test('a failure line is told from a value that looks like one, wherever a piece ends', () => {
  const failure = 'Code: 395. DB::Exception: "a", b\n'
  const csv = `"\nCode: 1. DB::Exception: x\n"\n${failure}`
  for (let end = 0; end <= csv.length; end++) {
    const reader = new CsvReader()
    const rows = [...reader.push(csv.slice(0, end)), ...reader.push(csv.slice(end))]
    deepEqual([rows, reader.failure], [[['\nCode: 1. DB::Exception: x\n']], failure])
  }
})

test('CSV cells keep their type and digits wherever a piece ends', () => {
  const csv = '"a,""\n","",,"1"\n18446744073709551615,0.30000000000000004,0.12345678901234567890123,true,-inf\n\n'
  const expected = [
    ['a,"\n', '', null, '1'],
    [18446744073709551615n, 0.1 + 0.2, '0.12345678901234567890123', true, Number.NEGATIVE_INFINITY],
    [null],
  ]
  for (let end = 0; end <= csv.length; end++) {
    const reader = new CsvReader()
    deepEqual([...reader.push(csv.slice(0, end)), ...reader.push(csv.slice(end))], expected)
  }
})

test('SQL columns keep their order, even if their names repeat', () => {
  const table = tableOf('"v","time","v"\n1,2,3\n')
  deepEqual(
    table.columns.map((column) => [column.name, table.cell(0, column)]),
    [
      ['v', 1],
      ['time', 2],
      ['v (2)', 3],
    ],
  )
})

test('a time column of any name gives a chart with one line per string', () => {
  const rows = ['"a","1970-01-01T00:00:01Z",1', '"b","1970-01-01T00:00:01Z",2', '"a","1970-01-02T00:00:00Z",nan']
  const chart = chartOf(tableOf(`"host","hour","v"\n${rows.join('\n')}\n"b",,4\n`))
  deepEqual([...(chart?.times ?? [])], [1000, 86_400_000])
  deepEqual(chart?.lines, [
    { label: 'host=a', quantity: '["","v"]', values: [1, null] },
    { label: 'host=b', quantity: '["","v"]', values: [2, undefined] },
  ])
})

test('a column named time that holds no times gives no chart', () => {
  equal(chartOf(tableOf('"time","v"\n1,1\n2,2\n')), undefined)
})

test('the range replaces variables in SQL, except in quotes and comments', () => {
  const quoted = "`$time`, '\n$time', $a$ $time $a$ /*\n$time */ -- $time\n"
  equal(usesRange(quoted, 'sql'), false)
  equal(
    withRange(`${quoted}a[1] / 2, $interval WHERE $time`, { last: '1h' }, 'sql'),
    `${quoted}a[1] / 2, INTERVAL 15 SECOND WHERE (time >= now() - INTERVAL 3600 SECOND AND time <= now64(9))`,
  )
  equal(
    withRange('$time', { from: 1, to: 2 }, 'sql'),
    '(time >= fromUnixTimestamp64Milli(1) AND time < fromUnixTimestamp64Milli(2))',
  )
  equal(withRange('$time $interval', { last: 'all' }, 'sql'), 'true INTERVAL 86400 SECOND')
})

test('each language has its own keywords', () => {
  deepEqual([tokens('join', 'sql')[0]?.kind, tokens('join')[0]?.kind], ['keyword', 'word'])
})

test('a link to a statement is InfluxQL unless it says otherwise', () => {
  equal(languageOf({ q: 'SELECT 1' }), 'influxql')
  equal(languageOf({ q: 'SELECT 1', lang: 'sql' }), 'sql')
})
