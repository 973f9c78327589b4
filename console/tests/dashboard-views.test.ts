import { deepEqual, equal } from 'node:assert/strict'
import { test } from 'node:test'
import { barSpans } from '../src/chart/bar-paths'
import { segments, stacked } from '../src/chart/layout'
import type { DashboardCell } from '../src/dashboards/document'
import { queriesOf, readCell } from '../src/dashboards/model'
import { axisOptions, legendText, tickLabels } from '../src/dashboards/views/axis'
import { cellLines, lineOptionsOf } from '../src/dashboards/views/cell-lines'
import { cellTable } from '../src/dashboards/views/cell-table'
import { newestSeriesRemark, newestValue } from '../src/dashboards/views/newest-value'
import { reachedThreshold, readable, thresholdsOf, valueText } from '../src/dashboards/views/numbers'
import { readingsAt } from '../src/dashboards/views/readings'
import type { Result } from '../src/result/run'
import { Table } from '../src/result/table'
import type { Series } from '../src/server/query'
import { randomSource } from './random.mjs'

const at = (second: number) => new Date(second * 1000).toISOString()

function tableOf(...series: Series[]): Table {
  const table = new Table('flux')
  for (const one of series) table.add(one)
  return table
}

const templateLines = (results: Result[], cell: DashboardCell) => cellLines(results, lineOptionsOf(readCell(cell)))

const resultOf = (...series: Series[]) => ({ name: '_result', table: tableOf(...series), messages: [] })

test('the single value is the newest one of all random tables, whatever the order of their rows', () => {
  const { below, pick } = randomSource()
  for (let round = 0; round < 200; round++) {
    const points = Array.from({ length: 1 + below(12) }, (_, index) => ({
      nanosecond: 1000 * below(1_000_000) + index,
      value: pick([null, 0, below(100)]),
      table: below(2),
      series: below(3),
    }))
    const tables = [0, 1].map((table) =>
      tableOf(
        ...points
          .filter((point) => point.table === table)
          .map(({ nanosecond, value, series }) => ({
            tags: { series: String(series) },
            columns: ['_time', '_value'],
            values: [
              [
                `2026-01-01T00:00:00.${String(nanosecond)
                  .padStart(9, '0')
                  .replace(/(?<=.)0+$/, '')}Z`,
                value,
              ],
            ],
          })),
      ),
    )

    const newest = points.filter(({ value }) => value !== null).sort((a, b) => b.nanosecond - a.nanosecond)[0]
    equal(newestValue(tables), newest?.value)
  }
})

test('a single value without a time is the last row, and without _value the column of numbers', () => {
  equal(newestValue([tableOf({ columns: ['_value'], values: [[1], [2], [null]] })]), 2)
  equal(
    newestValue([
      tableOf({
        columns: ['_time', 'room', 'warm'],
        values: [
          [at(2), 'a', 5],
          [at(1), 'a', 6],
        ],
      }),
    ]),
    5,
  )
  equal(newestValue([tableOf({ columns: ['_time', 'n', '_value'], values: [[at(1), 3, 'ajar']] })]), 'ajar')
})

test('a single value of windows without a time is that of the newest window', () => {
  const windows = [9, 2].map((stop) => ({
    tags: { stop: String(stop) },
    columns: ['_value', '_stop'],
    values: [[stop, at(stop)]],
  }))

  equal(newestValue([tableOf(...windows)]), 9)
})

test('a single value of rows with the same time is that of the first row, and of the first query', () => {
  const means = [30, 55, 5].map((mean) => ({
    tags: { cpu: `${mean}` },
    columns: ['_value', '_stop'],
    values: [[mean, at(9)]],
  }))
  const queries = [{ query: 'a' }, { query: 'b' }]

  equal(newestValue([tableOf(...means)]), 30)
  deepEqual(
    ['Single_Stat', 'Gauge', 'Single_Stat_Plus_Line'].map((kind) => queriesOf(readCell({ kind, queries })).length),
    [1, 1, 2],
  )
})

test('a single value may be a date or a time, but the time of an empty row is no value', () => {
  const shownValue = (language: 'influxql' | 'sql', columns: string[], row: (string | null)[]) => {
    const table = new Table(language)
    table.add({ columns, values: [row] })
    return newestValue([table])
  }

  equal(shownValue('influxql', ['time', 'last'], [at(1), '2031-05-17']), '2031-05-17')
  equal(shownValue('sql', ['max(time)'], [at(1)]), at(1))
  equal(shownValue('influxql', ['time', 'last'], [at(1), null]), undefined)
})

test('a chart from the Query page names its lines without the tags that all of them share', () => {
  const table = new Table('sql')
  const rows = [1, 2].flatMap((second) => ['kitchen', '7'].map((room) => [at(second), 'sensor', room, 20]))
  table.add({ columns: ['time', 'domain', 'room', 'value'], values: rows })

  const lines = templateLines([{ table, messages: [] }], { queries: [{ query: 'q', language: 'sql' }] })

  deepEqual(
    lines?.lines.map(({ label }) => label),
    ['kitchen', 'room=7'],
  )
})

test('a value has the cell’s decimal places, prefix and suffix, and the colour of the threshold that it has reached', () => {
  const colors = [
    { type: 'text', hex: '#00f' },
    { type: 'text', hex: '#f00', value: 80 },
    { type: 'background', hex: 'url(x)', value: 50 },
    { type: 'scale', hex: '#0f0' },
  ]
  const cell = readCell({ decimalPlaces: 1, prefix: '~', suffix: ' W', colors })
  const colourOf = (value: number | string) => reachedThreshold(value, thresholdsOf(cell, 'text', 'background'))?.colour

  deepEqual(
    [1234.56, -0.01, 2n ** 60n, 'on'].map((value) => valueText(value, cell)),
    ['~1,234.6 W', '~0.0 W', '~1,152,921,504,606,846,976.0 W', '~on W'],
  )
  deepEqual(
    [10.416667, 4, 0.00123].map((value) => valueText(value, readCell({ decimalPlaces: 1, enforceDecimals: false }))),
    ['10.42', '4', '0.0012'],
  )
  deepEqual([-5, 49, 50, 80, 'on'].map(colourOf), ['#00f', '#00f', 'var(--accent)', '#f00', '#00f'])
})

test('a table has the rows of all series, with the columns that its options rename, hide and sort by', () => {
  const tables = [
    tableOf({ columns: ['_time', '_value', 'host'], values: [[at(1), 7.25, 'a']] }),
    tableOf({ columns: ['_value', 'rack'], values: [[3, 'r']] }),
  ]
  const fieldOptions = [
    { fieldName: 'host', displayName: 'Machine', visible: true },
    { fieldName: '_time' },
    { fieldName: 'gone', visible: true },
  ]
  const table = cellTable(tables, readCell({ fieldOptions, decimalPlaces: 1, tableOptions: { sortBy: '_value' } }))

  deepEqual(
    table.columns.map(({ name }) => name),
    ['Machine', '_value', 'rack'],
  )
  deepEqual(
    [0, 1].map((row) => table.columns.map((column) => table.text(row, column, 'utc'))),
    [
      ['', '3.0', 'r'],
      ['a', '7.3', ''],
    ],
  )
})

test('a chart takes the columns that its cell names, and names its lines by what tells them apart', () => {
  const series = (host: string, low: number): Series => ({
    name: 'cpu usage',
    tags: { host, region: 'eu' },
    columns: ['_time', '_stop', '_value', 'low'],
    values: [[at(1), at(9), 5, low]],
  })
  const lines = templateLines([resultOf(series('a', 1)), resultOf(series('b', 2))], { xCol: '_stop', yCol: 'low' })

  deepEqual([...(lines?.times ?? [])], [9000])
  deepEqual(
    lines?.lines.map(({ label, values }) => [label, values]),
    [
      ['a', [1]],
      ['b', [2]],
    ],
  )

  const many = templateLines([resultOf(...Array.from({ length: 51 }, (_, host) => series(String(host), 0)))], {})
  deepEqual([many?.lines.length, many?.isCut, many?.lines[0]?.values], [50, true, [5]])
})

test('the pointer reads the nearest point of each line that is drawn there, and the lasting value of a step', () => {
  const times = Float64Array.of(0, 10, 20, 100)
  const lines = [
    [1, undefined, 2, 3],
    [undefined, 5, undefined, 6],
    [7, 8, undefined, undefined],
  ].map((values) => ({ values, parts: segments(times, values, true) }))
  const read = (time: number, isStepped: boolean) => {
    const readings = readingsAt(times, lines, time, isStepped)
    const values = readings?.points.map(
      ({ line, point, isExact }) => `${isExact ? '' : '~'}${lines[line]?.values[point]}`,
    )
    return `${readings?.time}: ${values}`
  }

  deepEqual([read(22, false), read(90, false), read(-5, false)], ['20: 2,~5', '100: 3,6', '0: 1,7'])
  deepEqual([read(90, true), read(500, true)], ['90: 2,5', '100: 3,6'])
})

test('a stack adds up the lines that are switched on', () => {
  const lines = [
    { label: 'top', values: [1, 1, null] },
    { label: 'off', values: [10, 10, 10] },
    { label: 'bottom', values: [100, undefined, 100] },
  ]

  deepEqual(stacked(lines, new Set(['off']))[0], [101, 1, null])
})

test('an axis has its prefix, its suffix and the units of its base', () => {
  const axis = (options: object) => axisOptions(readCell({ axes: [{ name: 'y', ...options }] }), 'y')

  deepEqual(tickLabels([0, 2 ** 20, 2 ** 21], 2 ** 20, axis({ base: '2', suffix: 'iB' })), ['0iB', '1MiB', '2MiB'])
  deepEqual(tickLabels([500, 1000], 500, axis({ base: 10, suffix: ' W' })), ['500 W', '1 kW'])
  deepEqual(tickLabels([500, 1000], 500, axis({ prefix: '$' })), ['$500', '$1,000'])
  deepEqual(tickLabels([512, 1024, 1536], 512, axis({ base: 2 })), ['512', '1K', '1.5K'])
  equal(legendText(1536, axis({ base: '2', suffix: 'B' })), '1.5KB')
  deepEqual([axis({ domain: [0, 100] }).max, axis({ domain: [5, 5] }).max], [100, undefined])
})

test('the only line of an InfluxQL cell is named by its tags, or else by its column', () => {
  const labelFor = (tags: Record<string, string>) => {
    const table = new Table('influxql')
    table.add({ name: 'climate', tags, columns: ['time', 'inside'], values: [[at(1), 20]] })
    const cell = readCell({ queries: [{ query: 'SELECT', language: 'influxql' }] })
    return cellLines([{ table, messages: [] }], lineOptionsOf(cell))?.lines[0]?.label
  }

  deepEqual([labelFor({}), labelFor({ room: 'kitchen' })], ['inside', 'kitchen'])
})

test('a single value names its series if there are several', () => {
  const meter = (entity_id: string, second: number) => ({
    tags: { domain: 'sensor', entity_id },
    columns: ['_time', '_value'],
    values: [[at(second), 1]],
  })

  equal(newestSeriesRemark([tableOf(meter('house', 1))]), false)
  equal(newestSeriesRemark([tableOf(meter('house', 1))], ['entity_id']), 'house')
  equal(newestSeriesRemark([tableOf(meter('house', 1), meter('dryer', 2))]), 'dryer, one of 2 series')
})

test('the lines of a cell are named without units and plain columns, unless only those tell them apart', () => {
  const labelsOf = (...lines: [measurement: string, sensor: string, column: string, label?: string][]) => {
    const results = lines.map(([name, entity_id, column, label]) => {
      const table = new Table('influxql')
      table.add({ name, tags: entity_id ? { entity_id } : {}, columns: ['time', column], values: [[at(1), 1]] })
      return { table, messages: [], label }
    })
    return cellLines(results, { isFromQueryPage: true, xCol: '', yCol: '' })?.lines.map(({ label }) => label)
  }

  deepEqual(labelsOf(['kWh', 'meter', 'increase_value'], ['°C', 'hall', 'mean_value']), ['meter', 'hall'])
  deepEqual(labelsOf(['kWh', '', 'increase_value']), ['kWh'])
  deepEqual(labelsOf(['kWh', 'plug', 'increase_value'], ['W', 'plug', 'mean_value']), ['kWh', 'W'])
  deepEqual(labelsOf(['W', 'plug', 'min_value'], ['W', 'plug', 'max_value']), ['min_value', 'max_value'])
  deepEqual(labelsOf(['cpu', 'a', 'load'], ['mem', 'b', 'used']), ['cpu, a, load', 'mem, b, used'])
  deepEqual(labelsOf(['W', 'a', 'v', 'In'], ['W', 'b', 'v', 'In'], ['W', 'c', 'v', 'Out']), ['In, a', 'In, b', 'Out'])
})

test('a computed number is rounded, and a written one keeps its digits', () => {
  deepEqual([0.31900000000007367, 61 / 3, 5000 / 3, 1 / 3e6, 52.520008, 2 ** 53].map(readable), [
    0.319,
    20.33,
    1666.67,
    3.333e-7,
    52.520008,
    2 ** 53,
  ])
})

test('a table removes only the errors of float arithmetic, and a tooltip keeps eight written digits', () => {
  const written = [52.5200083, 13.4049541, 99.99512345, 1736345678.001, 52.52000833333333]
  const values = [...written, 0.31900000000007367].map((value) => [value])
  const cell = readCell({ queries: [{ query: 'SELECT v FROM m', language: 'influxql' }] })
  const table = cellTable([tableOf({ columns: ['v'], values })], cell)

  deepEqual(
    values.flatMap((_, row) => table.columns.map((column) => table.text(row, column, 'utc'))),
    [...written.map(String), '0.319'],
  )
  equal(legendText(99.99512345, axisOptions(cell, 'y')), '99.995123')
})

test('a bar covers its time bucket and is read there, whatever times the right axis has', () => {
  const times = Float64Array.of(0, 6, 18, 24, 30, 72)
  const lines = [
    { values: [1, undefined, undefined, 2, undefined, 3], hasBars: true },
    { values: [5, 6, 7, 8, 9, undefined], isOnRightAxis: true },
  ].map((line) => ({ ...line, label: '', quantity: '', parts: segments(times, line.values, true) }))
  const spansFor = (isTimedByEnd: boolean) => barSpans({ times, lines, buckets: { lengthMs: 24, isTimedByEnd } })
  const read = (time: number) =>
    readingsAt(times, lines, time, false, spansFor(false))?.points.map(({ line, point }) => lines[line]?.values[point])

  deepEqual(
    [false, true].map((isTimedByEnd) => spansFor(isTimedByEnd).map(({ from, to }) => `${from} to ${to}`)),
    [
      ['0 to 24', '24 to 48', '72 to 96'],
      ['-24 to 0', '0 to 24', '48 to 72'],
    ],
  )
  deepEqual([read(19), read(90)], [[1, 7], [3]])
})
