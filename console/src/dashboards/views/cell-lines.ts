/** Finds the lines of a cell's chart in the answers to its queries. */
import {
  align,
  chartOf,
  columnsOf,
  isNumber,
  isTime,
  LINES_MAX,
  type Line,
  type Lines,
  linesOf,
} from '../../result/lines'
import type { Result } from '../../result/run'
import { cellText, type SeriesRows } from '../../result/table'
import { asText, type DashboardCell } from '../document'

/** InfluxDB takes the first of these if the cell names no column for its time axis. */
const TIME_COLUMNS = ['_time', '_stop', '_start']

interface NamedLine extends Pick<Line, 'times' | 'values'> {
  /** The parts of its name, by what they are. */
  nameParts: Map<string, string>
}

/** The measurement and the field apart, so that a measurement which all lines share can be left out. */
function quantityParts({ measurement: quantity, places, rows }: SeriesRows): [string, string][] {
  const [measurement, field] = ['_measurement', '_field'].map((name) => cellText(rows[0]?.[places.get(name) ?? -1]))
  if (quantity !== `${measurement} ${field}`) return [['quantity', quantity]]

  return [
    ['measurement', measurement ?? ''],
    ['quantity', field ?? ''],
  ]
}

/** The lines of one series: that of the column that the cell names, or that of `_value`, or one for each number. */
function seriesLines(series: SeriesRows, result: Result, cell: DashboardCell): NamedLine[] {
  const timePlaces = new Map(columnsOf(series, isTime))
  const timePlace = [asText(cell.xCol), ...TIME_COLUMNS].map((name) => timePlaces.get(name)).find(Number.isInteger)
  if (timePlace === undefined) return []

  const all = linesOf(series, timePlace)
  const named = [asText(cell.yCol), '_value'].find((name) => series.places.has(name))
  const tags = Object.entries(series.tags).map(([key, value]): [string, string] => [`tag ${key}`, `${key}=${value}`])

  return all
    .filter(({ column }) => named === undefined || column === named)
    .map(({ times, values, column }) => ({
      times,
      values,
      nameParts: new Map([['result', result.name ?? ''], ...quantityParts(series), ...tags, ['column', column]]),
    }))
}

/** Each name has only the parts that tell its line apart from others. Equal names are numbered. */
function labelsOf(lines: NamedLine[]): string[] {
  const differs = (key: string): boolean => new Set(lines.map(({ nameParts }) => nameParts.get(key))).size > 1
  const counts = new Map<string, number>()

  return lines.map(({ nameParts }) => {
    const distinctive = [...nameParts].filter(([key, part]) => part && differs(key)).map(([, part]) => part)
    const label = distinctive.join(', ') || nameParts.get('quantity') || (nameParts.get('column') ?? '')
    const count = (counts.get(label) ?? 0) + 1

    counts.set(label, count)
    return count > 1 ? `${label} (${count})` : label
  })
}

function combined(found: NamedLine[], earlier: Pick<Lines, 'isCut' | 'mergedCount'>[] = []): Lines | undefined {
  const drawn = found.slice(0, LINES_MAX)
  if (drawn.length === 0) return undefined

  const labels = labelsOf(drawn)
  const { times, values, mergedCount } = align(drawn)
  return {
    times,
    lines: values.map((values, index) => ({ label: labels[index] ?? '', quantity: '', values })),
    mergedCount: earlier.reduce((sum, lines) => sum + lines.mergedCount, mergedCount),
    isCut: values.length < found.length || earlier.some(({ isCut }) => isCut),
  }
}

/** The lines as InfluxDB draws them; `undefined` if no series has both times and numbers. */
export function templateLines(results: Result[], cell: DashboardCell): Lines | undefined {
  const found: NamedLine[] = []
  for (const result of results) {
    for (const series of result.table.series()) {
      if (found.length > LINES_MAX) break
      found.push(...seriesLines(series, result, cell))
    }
  }

  return combined(found)
}

/** The lines as the Query page draws them. */
export function queryPageLines(results: Result[]): Lines | undefined {
  const charts = results.flatMap(({ table }) => chartOf(table, true) ?? [])
  const found = charts.flatMap(({ times, lines }) =>
    lines.map(({ label, values }) => ({ times, values, nameParts: new Map([['quantity', label]]) })),
  )

  return combined(found, charts)
}

/** Whether the cell's horizontal axis is a column of numbers, which the console's chart cannot draw. */
export function hasNumericX(results: Result[], cell: DashboardCell): boolean {
  const column = { kind: 'value', name: asText(cell.xCol) } as const
  return results.some(({ table }) => isNumber(table.cell(0, column)))
}
