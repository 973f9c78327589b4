import { deepEqual, equal, match, ok } from 'node:assert/strict'
import { test } from 'node:test'
import { type CellModel, readCell } from '../src/dashboards/model'
import { reducerFor, reductionOf } from '../src/dashboards/queries/reduction'
import { cellLines, lineOptionsOf } from '../src/dashboards/views/cell-lines'
import { newestSeriesRemark, newestValue } from '../src/dashboards/views/newest-value'
import { Table } from '../src/result/table'
import { randomSource } from './random.mjs'

interface Point {
  line: number
  time: number
  value: number | null
}

/** Passes the points through a cell's reducer in batches, as a run does. */
function reduced(cell: CellModel, points: Point[]): Table {
  const reducer = reducerFor(reductionOf(cell) ?? { showsNewest: false })
  let table = new Table('flux')

  for (const [index, { line, time, value }] of points.entries()) {
    table.add({
      tags: { line: `l${line}` },
      columns: ['_time', '_value'],
      values: [[new Date(time).toISOString(), value]],
    })
    if (index % 25_000 === 24_999 || index === points.length - 1)
      table = table.withOnly(reducer([table], 100_000) ?? new Set())
  }
  return table
}

function randomPoints(lineCount: number, pointCount: number): Point[] {
  const { below } = randomSource()
  return Array.from({ length: lineCount * pointCount }, (_, index) => ({
    line: Math.floor(index / pointCount),
    time: 1000 * (index % pointCount) + below(1000),
    value: below(50) === 0 ? null : below(1_000_000),
  }))
}

/** The first, last, lowest and highest value in each of about 500 columns of pixels. */
function pixels(points: Omit<Point, 'line'>[]): (number | undefined)[][] {
  const columns: number[][] = []
  for (const { time, value } of points) {
    const column = Math.floor(time / 2 ** 16)
    columns[column] ??= []
    if (value !== null) columns[column].push(value)
  }
  return columns.map((values) => [values[0], values.at(-1), Math.min(...values), Math.max(...values)])
}

test('reduced random lines have the same outline in each column of pixels as all their points', () => {
  const points = randomPoints(2, 30_000)
  const cell = readCell({ kind: 'Xy' })

  const table = reduced(cell, points)

  ok(table.size < points.length / 2, `${table.size} rows`)
  const chart = cellLines([{ table, messages: [] }], lineOptionsOf(cell))
  const drawn = chart?.lines.map(({ values }) =>
    values.map((value, at) => ({ time: chart.times[at] ?? 0, value: value ?? null })),
  )
  deepEqual(
    drawn?.map(pixels),
    [0, 1].map((line) => pixels(points.filter((point) => point.line === line))),
  )
})

test('a reduced chart of lines with times of their own draws fifty, and keeps the newest value of the others', () => {
  const points = [...randomPoints(60, 1000), { line: 60, time: 2_000_000, value: 7 }]
  const cell = readCell({ kind: 'Single_Stat_Plus_Line' })

  const table = reduced(cell, points)

  const chart = cellLines([{ table, messages: [] }], lineOptionsOf(cell))
  deepEqual([chart?.lines.length, chart?.isCut, newestValue([table])], [50, true, 7])
})

test('a single value keeps only its newest row and one of each series, and a table keeps all', () => {
  const points = randomPoints(3, 10_000)
  const [newest] = points.filter(({ value }) => value !== null).sort((a, b) => b.time - a.time)

  const table = reduced(readCell({ kind: 'Gauge' }), points)

  deepEqual([table.size, newestValue([table])], [1 + 3, newest?.value])
  equal(reductionOf(readCell({ kind: 'Table' })), undefined)
})

test('rows of nulls before the first number are spared, but not texts that only a table can show', () => {
  const reduce = (value: string | null) => {
    const table = new Table('flux')
    table.add({ columns: ['_time', '_value'], values: [['2026-01-01T00:00:00Z', value]] })
    return reducerFor(reductionOf(readCell({ kind: 'Xy' })) ?? { showsNewest: false })([table], 100_000)
  }

  deepEqual([reduce(null), reduce('on')], [new Set(), undefined])
})

test('two reduced queries of one cell leave room for each other’s lines', () => {
  const cell = readCell({ kind: 'Xy', queries: [{ query: 'first' }, { query: 'second' }] })
  const first = randomPoints(12, 8000)
  const second = first.map((point) => ({ ...point, time: point.time + 1 }))

  const results = [first, second].map((points) => ({ table: reduced(cell, points), messages: [] }))

  equal(cellLines(results, lineOptionsOf(cell))?.lines.length, 24)
})

test('a gauge still counts the series of a reduced answer', () => {
  const table = reduced(readCell({ kind: 'Gauge' }), randomPoints(13, 9000))

  match(newestSeriesRemark([table]) || '', /one of 13 series$/)
})
