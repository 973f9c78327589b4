import { deepEqual, equal } from 'node:assert/strict'
import { test } from 'node:test'
import type { Language } from '../src/language'
import { barExtent, barsOf, rankingOf } from '../src/result/bars'
import { chartOf } from '../src/result/lines'
import { Table } from '../src/result/table'
import type { Cell, Series } from '../src/server/query'

const at = (minute: number): string => new Date(60_000 * minute).toISOString()

/** Each bar as its label and its values. */
function bars(language: Language, ...all: Series[]): string[] | undefined {
  const table = new Table(language)
  for (const series of all) table.add(series)
  return barsOf(table, chartOf(table) !== undefined)?.rows.map(({ label, values }) => `${label}: ${values}`)
}

const result = (columns: string, ...values: Cell[][]): Series => ({ columns: columns.split(' '), values })

const ofHost = (host: string, ...values: Cell[][]): Series => ({ ...result('time mean', ...values), tags: { host } })

test('labels with numbers become bars in the order of the statement', () => {
  const ranking = result('host unit load errors', ['b', '%', null, 2n], ['a', '%', 7, Number.NaN])
  deepEqual(bars('sql', ranking), ['b: ,2', 'a: 7,'])
  deepEqual(bars('flux', result('host _value _stop', ['a', 1, at(9)], ['b', 2, at(9)])), ['a: 1', 'b: 2'])
})

test('a ranking in InfluxQL is sorted by value, whatever its times', () => {
  deepEqual(bars('influxql', ofHost('a', [at(0), 1]), ofHost('b', [at(1), 2])), ['b: 2', 'a: 1'])
  deepEqual(bars('influxql', result('time top host', [at(0), 1, 'a'], [at(1), 2, 'b'])), ['b: 2', 'a: 1'])
  deepEqual(bars('influxql', result('time bottom host', [at(0), 2, 'a'], [at(1), 1, 'b'])), ['b: 1', 'a: 2'])
})

test('lines, raw points, single rows and the results of SHOW get no bars', () => {
  equal(bars('influxql', ofHost('a', [at(0), 1], [at(1), 1]), ofHost('b', [at(1), 2])), undefined)
  equal(bars('sql', result('time host v', [at(0), 'a', 1], [at(1), 'b', 2])), undefined)
  equal(bars('sql', result('host v', ['a', 1], ['b', 2], ['a', 3])), undefined)
  equal(bars('sql', result('host v', ['a', 1])), undefined)
  equal(bars('influxql', result('name replicaN', ['autogen', 1], ['year', 1])), undefined)
})

test('a cell’s ranking of a single series has one bar, with or without tags', () => {
  const rowsOf = (series: Series) => {
    const table = new Table('influxql')
    table.add(series)
    return rankingOf(table)?.rows
  }

  deepEqual(rowsOf(ofHost('a', [at(0), 7])), [{ label: 'a', values: [7] }])
  deepEqual(rowsOf(result('time mean', [at(0), 7])), [{ label: '', values: [7] }])
})

test('bars begin at zero, and negative ones point to the left', () => {
  deepEqual(barExtent(5, [5, 10]), { start: 0, length: 50 })
  deepEqual(barExtent(-1, [-1, 3]), { start: 0, length: 25 })
  deepEqual(barExtent(3, [-1, 3]), { start: 25, length: 75 })
  deepEqual(barExtent(0, [0, 0]), { start: 0, length: 0 })
})
