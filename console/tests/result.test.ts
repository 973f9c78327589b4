import { deepEqual, equal } from 'node:assert/strict'
import { test } from 'node:test'
import { bytes, distance, duration } from '../src/format'
import { chartOf } from '../src/result/lines'
import { cellText, Table } from '../src/result/table'

const at = (minute: number) => new Date(60_000 * minute).toISOString()

test('series with other columns stand in one table', () => {
  const table = new Table()
  table.add({ name: 'cpu', tags: { host: 'a' }, columns: ['time', 'usage'], values: [[at(0), 1]] })
  table.add({ name: 'mem', columns: ['time', 'free', 'usage'], values: [[at(1), 2, null]] })
  const rows = [0, 1].map((row) => table.columns.map((column) => table.cell(row, column)))
  deepEqual(
    table.columns.map(({ name }) => name),
    ['time', 'name', 'host', 'usage', 'free'],
  )
  deepEqual(rows, [
    [at(0), 'cpu', 'a', 1, undefined],
    [at(1), 'mem', undefined, null, 2],
  ])
  equal(cellText(['x', null, 12345678901234567n]), 'x, , 12345678901234567')
})

test('lines with other times share an axis', () => {
  const table = new Table()
  table.add({
    name: 'cpu',
    tags: { host: 'a' },
    columns: ['time', 'usage', 'note'],
    values: [
      [at(2), 2, 'x'],
      [at(0), null, 'y'],
    ],
  })
  table.add({ name: 'cpu', tags: { host: 'b' }, columns: ['time', 'usage', 'note'], values: [[at(1), 5, 'z']] })
  deepEqual(chartOf(table), {
    times: Float64Array.of(0, 60_000, 120_000),
    lines: [
      { label: 'host=a', quantity: '["cpu","usage"]', values: [null, undefined, 2] },
      { label: 'host=b', quantity: '["cpu","usage"]', values: [undefined, 5, undefined] },
    ],
    mergedCount: 0,
    isCut: false,
  })
})

test('the latest points may come first', () => {
  const table = new Table()
  table.add({
    columns: ['time', 'v'],
    values: [
      [at(2), 2],
      [at(1), 1],
    ],
  })
  deepEqual(chartOf(table), {
    times: Float64Array.of(60_000, 120_000),
    lines: [{ label: 'v', quantity: '["","v"]', values: [1, 2] }],
    mergedCount: 0,
    isCut: false,
  })
})

test('tags that are columns have lines of their own', () => {
  const table = new Table()
  const row = (minute: number, city: string, value: number) => [at(minute), city, `text ${value}`, value]
  table.add({
    columns: ['time', 'city', 'text', 'v'],
    values: [row(1, 'Oslo', 1), row(1, 'Rome', 2), row(0, 'Oslo', 3), row(0, 'Rome', 4)],
  })
  deepEqual(chartOf(table)?.lines, [
    { label: 'city=Oslo', quantity: '["","v"]', values: [3, 1] },
    { label: 'city=Rome', quantity: '["","v"]', values: [4, 2] },
  ])
})

test('a table without times or numbers has no chart', () => {
  const names = new Table()
  names.add({ columns: ['name'], values: [['a'], ['b']] })
  equal(chartOf(names), undefined)
  const texts = new Table()
  texts.add({
    columns: ['time', 'text'],
    values: [
      [at(0), 'a'],
      [at(1), 'b'],
    ],
  })
  equal(chartOf(texts), undefined)
})

test('sizes and times are short', () => {
  deepEqual([0, 999, 1000, 123_456, 5.5e9].map(bytes), ['0 B', '999 B', '1.00 kB', '123 kB', '5.50 GB'])
  deepEqual([0.25, 3.14, 59_000, 3_600_000, 2_592_000_000].map(duration), [
    '250 µs',
    '3.1 ms',
    '59 s',
    '60 min',
    '30 days',
  ])
  deepEqual(
    [0, -90_000, 7_200_000].map((time) => distance(time, 0)),
    ['now', '90 s ago', 'in 2 h'],
  )
})
