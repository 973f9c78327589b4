/** Chooses the rows that a cell keeps of a large answer, so that it shows the same as with all of them. */
import { isNumber, LINES_MAX, VALUES_MAX } from '../../result/lines'
import type { Reducer } from '../../result/run'
import type { Table } from '../../result/table'
import type { Cell } from '../../server/query'
import { type CellModel, isChart, isSingleValue, queriesOf } from '../model'
import { type LineOptions, type LineSource, lineOptionsOf, lineSources } from '../views/cell-lines'
import { findNewest } from '../views/newest-value'

/** A chart's time is divided into at most this many slots, which is more than a cell has columns of pixels. */
const SLOTS_MAX = 4096

/** What a cell draws of its rows. */
export interface Reduction {
  showsNewest: boolean
  lines?: LineOptions & { isStacked: boolean; queryCount: number }
}

/** The values of one column, with their rows and times. */
interface Track {
  rows: Cell[][]
  times: number[]
  values: (number | undefined)[]
}

/** The points that stand for a slot, by their indexes in a track. */
interface Slot {
  first: number
  last: number
  lowest: number
  highest: number
}

/** `undefined` for a cell that shows every row. */
export function reductionOf(cell: CellModel): Reduction | undefined {
  if (isSingleValue(cell)) return { showsNewest: true }
  if (!isChart(cell)) return undefined

  const lines = { ...lineOptionsOf(cell), isStacked: cell.isStacked, queryCount: queriesOf(cell).length || 1 }
  return { showsNewest: cell.kind !== 'Xy', lines }
}

function tracksOf({ series, timePlace, columns }: LineSource): Track[] {
  const rows = series.rows.filter((row) => row[timePlace] !== null)
  const times = rows.map((row) => Date.parse(row[timePlace] as string))
  const finite = (cell: Cell | undefined): number | undefined =>
    isNumber(cell) && Number.isFinite(Number(cell)) ? Number(cell) : undefined

  return columns.map(([, place]) => ({ rows, times, values: rows.map((row) => finite(row[place])) }))
}

function spanMs(tracks: Track[]): number {
  let from = Number.POSITIVE_INFINITY
  let to = Number.NEGATIVE_INFINITY
  for (const { times } of tracks) {
    for (const time of times) {
      if (time < from) from = time
      if (time > to) to = time
    }
  }
  return to - from
}

/**
 * The first, last, lowest and highest point of each slot. A slot without any number keeps a null, which breaks the line.
 * A stack keeps no extremes: they lie at other times in each line, and so would not add up.
 */
function outline({ rows, times, values }: Track, slotMs: number, isStacked: boolean): Cell[][] {
  const slots = new Map<number, Slot>()
  const nulls = new Map<number, number>()
  const timeAt = (point: number): number => times[point] ?? 0
  const valueAt = (point: number): number => values[point] ?? 0

  for (const [point, value] of values.entries()) {
    const key = Math.floor(timeAt(point) / slotMs)
    const slot = slots.get(key)
    if (value === undefined) {
      nulls.set(key, point)
    } else if (!slot) {
      slots.set(key, { first: point, last: point, lowest: point, highest: point })
    } else {
      if (timeAt(point) < timeAt(slot.first)) slot.first = point
      if (timeAt(point) > timeAt(slot.last)) slot.last = point
      if (value < valueAt(slot.lowest)) slot.lowest = point
      if (value > valueAt(slot.highest)) slot.highest = point
    }
  }

  const points = [...slots.values()].flatMap(({ first, last, lowest, highest }) =>
    isStacked ? [first, last] : [first, last, lowest, highest],
  )
  const gaps = [...nulls].filter(([key]) => !slots.has(key)).map(([, point]) => point)
  return [...points, ...gaps].map((point) => rows[point] ?? [])
}

/** One row of each series, so that a single value can still say how many series there are. */
function rowOfEachSeries(tables: Table[]): Cell[][] {
  // In a series without any number, a tag would be taken for the value.
  return tables
    .flatMap((table) => [...table.series()])
    .map(({ rows }) => rows.find((row) => row.some(isNumber)) ?? rows[0] ?? [])
}

/** The reducer for one run of a query. */
export function reducerFor({ showsNewest, lines }: Reduction): Reducer {
  // The length of a slot only ever doubles, so each new slot consists of whole earlier ones.
  let slotMs = 1

  const rowsOfSeries = (tables: Table[], rowsMax: number): Set<Cell[]> | undefined => {
    if (!lines) return new Set(rowOfEachSeries(tables).slice(0, rowsMax - 1))

    const tracks = tables.flatMap((table) => lineSources(table, lines)).flatMap(tracksOf)
    // Values that give no line can still be shown as a table, but rows of nulls may come before those with numbers.
    if (tracks.length === 0) return findNewest(tables) ? undefined : new Set()

    const span = spanMs(tracks)
    while (slotMs * SLOTS_MAX < span) slotMs *= 2

    // A chart has room for only so many values, and each line has one for the time of each row of each query. The
    // cell's other queries may be as large as this one.
    const lineCount = Math.max(tracks.length, Math.min(tracks.length * lines.queryCount, LINES_MAX))
    const room = Math.min(rowsMax, VALUES_MAX / lineCount / lines.queryCount)
    for (;;) {
      const kept = new Set(tracks.flatMap((track) => outline(track, slotMs, lines.isStacked)))
      if (kept.size < room || slotMs > span) return kept
      slotMs *= 2
    }
  }

  return (tables, rowsMax) => {
    const kept = rowsOfSeries(tables, rowsMax)
    const newest = showsNewest ? findNewest(tables) : undefined
    if (newest) kept?.add(newest.row)
    return kept
  }
}
