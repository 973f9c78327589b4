import type { Cell } from '../server/query'
import type { SeriesRows, Table } from './table'

export type Value = number | null | undefined

/** Lines over one axis of times, in milliseconds since 1970. */
export interface Lines {
  times: Float64Array
  /** Lines with the same `quantity` come from the same column of the same measurement. */
  lines: { label: string; quantity: string; values: Value[]; isOnRightAxis?: boolean }[]
  /** How many values are not drawn, because their line has another one in the same millisecond. */
  mergedCount: number
  /** Whether there are more lines than shown. */
  isCut: boolean
}

export const LINES_MAX = 50
/** Numbers that a chart draws without a pause that somebody notices. */
export const VALUES_MAX = 2_000_000

export interface Line {
  measurement: string
  series: string
  column: string
  times: Float64Array
  values: Value[]
}

type Points = Pick<Line, 'times' | 'values'>

export const isNumber = (cell: Cell | undefined): cell is number | bigint =>
  typeof cell === 'number' || typeof cell === 'bigint'

export const isTime = (cell: Cell | undefined) =>
  typeof cell === 'string' && /^\d{4}-\d\d-\d\d(T[\d:.]+(Z|[+-]\d\d:\d\d))?$/.test(cell)

/** The columns of a series whose values are of one kind, each with its place in a row. */
export function columnsOf(
  { places, rows }: SeriesRows,
  isWanted: (cell: Cell | undefined) => boolean,
): [string, number][] {
  return [...places].filter(([, place]) => isWanted(rows.find((row) => row[place] !== null)?.[place]))
}

/** The place of the column for the time axis. In SQL it may have any name, and in Flux it is `_time`. */
export function timePlaceOf(series: SeriesRows, { language }: Table): number | undefined {
  const columns = columnsOf(series, isTime)
  const named = columns.find(([name]) => name === (language === 'flux' ? '_time' : 'time'))
  return (named ?? (language === 'sql' ? columns[0] : undefined))?.[1]
}

/** Without `GROUP BY`, tags are columns like others. Texts that repeat are taken for them, so that each gets its line. */
export function byTags(series: SeriesRows, time: number, mayHaveTimes: boolean): SeriesRows[] {
  const { label, rows } = series
  const texts = columnsOf(series, (cell) => typeof cell === 'string')
  const tags = texts.filter(([, place]) => {
    if (place === time || (mayHaveTimes && isTime(rows[0]?.[place]))) return false
    const values = new Set<Cell | undefined>()
    for (const row of rows) {
      values.add(row[place])
      if (values.size > rows.length / 2) return false
    }
    return values.size > 1
  })
  if (!tags.length) return [series]
  const parts = new Map<Cell | undefined, Cell[][]>()
  for (const row of rows) {
    const key = tags.length === 1 ? row[tags[0]![1]] : tags.map(([, place]) => row[place]).join('\n')
    const part = parts.get(key)
    if (part) part.push(row)
    else parts.set(key, [row])
  }
  return [...parts.values()].map((rows) => {
    const own = tags.map(([name, place]): [string, string] => [name, String(rows[0]![place] ?? '')])
    const ownLabels = own.map(([name, value]) => `${name}=${value}`)
    const allTags = { ...series.tags, ...Object.fromEntries(own) }
    return { ...series, label: [label, ...ownLabels].filter(Boolean).join(', '), tags: allTags, rows }
  })
}

export function linesOf(series: SeriesRows, time: number): Line[] {
  const { label } = series
  // An outer join can leave a row without a time.
  const rows = series.rows.filter((row) => row[time] !== null)
  const times = Float64Array.from(rows, (row) => Date.parse(row[time] as string))
  const valueOf = (cell: Cell | undefined) => (isNumber(cell) && Number.isFinite(Number(cell)) ? Number(cell) : null)
  const columns = columnsOf(series, isNumber).slice(0, LINES_MAX + 1)
  return columns.map(([column, place]) => ({
    measurement: series.measurement,
    series: label,
    column,
    times,
    values: rows.map((row) => valueOf(row[place])),
  }))
}

/** All times of some lines, each once, from the first to the last. */
function axisOf(lines: Points[]): Float64Array {
  const all = [...new Set(lines.map((line) => line.times))]
  const axis = new Float64Array(all.reduce((sum, times) => sum + times.length, 0))
  let end = 0
  for (const times of all) {
    axis.set(times, end)
    end += times.length
  }
  axis.sort()
  return axis.filter((time, at) => time !== axis[at - 1])
}

/** Where a time stands on an axis that has it. */
function placeOf(time: number, axis: Float64Array): number {
  let [from, to] = [0, axis.length - 1]
  while (from < to) {
    const middle = (from + to) >> 1
    if (axis[middle]! < time) from = middle + 1
    else to = middle
  }
  return from
}

/** Puts lines with times of their own over one axis. */
export function align(lines: Points[]): { times: Float64Array; values: Value[][]; mergedCount: number } {
  const times = axisOf(lines)
  let mergedCount = 0
  const room = Math.max(1, Math.floor(VALUES_MAX / times.length))
  const values = lines.slice(0, room).map((line) => {
    // A hole is no gap in the line: it only means that another line has a value at this time.
    const all = new Array<Value>(times.length).fill(undefined)
    line.times.forEach((time, at) => {
      const index = placeOf(time, times)
      if (typeof all[index] !== 'number') all[index] = line.values[at]
      else if (line.values[at] !== null) mergedCount++
    })
    return all
  })
  return { times, values, mergedCount }
}

/** What a chart can show of a table; `undefined` if it has no times or no numbers. */
export function chartOf(table: Table, allowsOneTime = false): Lines | undefined {
  const found: Line[] = []
  for (const series of table.series()) {
    const time = timePlaceOf(series, table)
    if (time === undefined) return undefined
    const parts = byTags(series, time, table.language !== 'influxql')
    for (const part of parts.slice(0, LINES_MAX + 1)) found.push(...linesOf(part, time))
    if (found.length > LINES_MAX) break
  }
  const lines = found.slice(0, LINES_MAX)
  if (!lines.length) return undefined
  const hasOneColumn = lines.every((line) => line.column === lines[0]!.column)
  const label = ({ series, column }: Line) => (!series ? column : hasOneColumn ? series : `${series} ${column}`)
  const { times, values, mergedCount } = align(lines)
  const quantity = ({ measurement, column }: Line): string => JSON.stringify([measurement, column])
  if (times.length < (allowsOneTime ? 1 : 2)) return undefined
  return {
    times,
    lines: values.map((values, at) => ({ label: label(lines[at]!), quantity: quantity(lines[at]!), values })),
    mergedCount,
    isCut: values.length < found.length,
  }
}
