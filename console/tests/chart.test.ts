import { deepEqual, equal, ok } from 'node:assert/strict'
import { test } from 'node:test'
import { legendValue, timeLabels, valueLabels } from '../src/chart/labels'
import { groupByScale, segments } from '../src/chart/layout'
import { chartOf } from '../src/result/lines'
import { Table } from '../src/result/table'
import { randomSource } from './random.mjs'

const FACTORS: Record<string, number> = { M: 1e6, G: 1e9, T: 1e12 }
const readLabel = (label: string) => Number(label.replace(/[,MGT]/g, '')) * (FACTORS[label.at(-1) ?? ''] ?? 1)

test('value labels of any size read back as their ticks', () => {
  const { below, pick } = randomSource()
  for (let round = 0; round < 2000; round++) {
    const step = pick([1, 2, 2.5, 5]) * 10 ** (below(44) - 22)
    const first = pick([0, -3, below(100), below(1e9)])
    const ticks = [0, 1, 2, 3, 4].map((index) => (first + index) * step)
    for (const [index, label] of valueLabels(ticks, step).entries()) {
      const tick = ticks[index] ?? Number.NaN
      ok(Math.abs(readLabel(label) - tick) < step / 100, `${label} for ${tick}`)
      ok(Math.abs(readLabel(legendValue(tick)) - tick) <= Math.abs(tick) / 1e7, `${legendValue(tick)} for ${tick}`)
    }
  }
  deepEqual(valueLabels([0, 1e-6, 2e-6], 1e-6), ['0', '0.000001', '0.000002'])
})

test('time labels show the date where it changes', () => {
  const hours = [12, 18, 24].map((hour) => hour * 3_600_000)
  deepEqual(timeLabels(hours, 21_600_000, 'utc'), ['12:00\n1970-01-01', '18:00', '00:00\n1970-01-02'])
})

test('nulls between evenly spaced points do not break a line, but an outage does', () => {
  const times = Float64Array.from({ length: 60 }, (_, index) => index * 15_000)
  const sparse = Array.from(times, (_, index) => (index % 4 ? null : 1))
  deepEqual(segments(times, sparse), [[0, 56]])
  const withOutage = sparse.map((value, index) => (index > 20 && index < 36 ? null : value))
  deepEqual(segments(times, withOutage), [
    [0, 20],
    [36, 56],
  ])
  deepEqual(segments(Float64Array.of(0, 1, 2, 3, 100), [1, 1, 1, 1, 1]), [
    [0, 3],
    [4, 4],
  ])
  deepEqual(segments(Float64Array.of(0, 1), [null, undefined]), [])
})

test('a line that spans pauses is broken only where a pause has a null', () => {
  const times = Float64Array.of(0, 1, 2, 100, 101, 150, 200)

  deepEqual(segments(times, [1, 1, 1, 1, 1, null, 1], true), [
    [0, 4],
    [6, 6],
  ])
})

test('quantities of different size get separate charts, and the lines of one quantity stay together', () => {
  const line = (quantity: string, value: number) => ({ label: `${quantity} ${value}`, quantity, values: [value] })
  const lines = [line('cpu', 90), line('bytes', 8e9), line('cpu', 0.1), line('memory', -40), line('errors', 0)]
  deepEqual(
    groupByScale(lines).map((chart) => chart.map(({ label }) => label)),
    [['cpu 90', 'cpu 0.1', 'memory -40', 'errors 0'], ['bytes 8000000000']],
  )
  const many = Array.from({ length: 50 }, (_, index) => line(`v${index}`, 1e6 ** index))
  ok(groupByScale(many).length <= 6)
  equal(groupByScale(many).flat().length, 50)
})

test('values within one millisecond are counted, and times with an offset are charted', () => {
  const table = new Table()
  const values = [
    ['1970-01-01T01:00:00.000001+01:00', 1],
    ['1970-01-01T01:00:00.000002+01:00', 2],
    ['1970-01-01T01:00:00.000003+01:00', null],
    ['1970-01-01T01:00:01+01:00', 3],
  ]
  table.add({ columns: ['time', 'v'], values })
  const chart = chartOf(table)
  deepEqual([[...(chart?.times ?? [])], chart?.lines[0]?.values, chart?.mergedCount], [[0, 1000], [1, 3], 1])
})
