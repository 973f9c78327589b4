/** Finds the times during which each series of a result had each of its values. */
import type { Cell } from '../server/query'
import { columnsOf, isNumber, isTime, LINES_MAX, timePlaceOf } from './lines'
import type { SeriesRows, Table } from './table'

/** More different values are messages or measurements, and colours could not tell them apart. */
export const STATES_MAX = 30
/** The columns that have the value if they exist. Home Assistant writes `state` beside many other texts. */
const VALUE_COLUMNS = ['state', 'value']

export interface StateRow {
  label: string
  /** The earliest first. Each value lasts until the next one. */
  changes: { time: number; value: string }[]
  /** The time of its last point, if that lies before the range. The series may have ended then. */
  silentSince?: number
}

interface FoundRow {
  /** That of its table. */
  index: number
  names: string[]
  points: StateRow['changes']
}

export interface States {
  rows: StateRow[]
  /** All different values, sorted. */
  values: string[]
  /** The times of the first and the last point. */
  from: number
  to: number
  /** Whether there are more series than rows. */
  isCut: boolean
}

const compareNames = new Intl.Collator('en', { numeric: true }).compare

const isText = (cell: Cell | undefined): boolean => typeof cell === 'string' && !isTime(cell)

/** Without `GROUP BY`, tags are texts too. InfluxQL has them after the field, and SQL usually before it. */
function valueColumns(series: SeriesRows, table: Table): [name: string, place: number][] {
  const fluxPlace = series.places.get('_value')
  if (fluxPlace !== undefined) return [['_value', fluxPlace]]

  const booleans = columnsOf(series, (cell) => typeof cell === 'boolean')
  if (booleans.length > 0) return booleans

  const texts = columnsOf(series, isText).filter(([name]) => !(name in series.tags))
  const all = [...texts, ...columnsOf(series, isNumber)]
  const named = VALUE_COLUMNS.flatMap((wanted) => all.filter(([name]) => name === wanted))
  if (named.length > 0) return named.slice(0, 1)
  if (texts.length === 0) return all

  return table.language === 'influxql' ? all.sort(([, a], [, b]) => a - b).slice(0, 1) : texts.slice(-1)
}

/** InfluxQL's `*` sorts fields and tags by name, so nothing tells which of several texts is the value. */
function hasUnknownValue(series: SeriesRows, table: Table): boolean {
  const texts = columnsOf(series, isText).map(([name]) => name)
  const [column = ''] = valueColumns(series, table)[0] ?? []
  const isGuessed = table.language === 'influxql' && texts.includes(column) && !VALUE_COLUMNS.includes(column)

  return isGuessed && texts.length > 1 && texts.join() === [...texts].sort().join()
}

/** The points of a series, with the parts of their row's name. */
function* pointsOf(series: SeriesRows, table: Table): Generator<{ names: string[]; time: number; value: string }> {
  const timePlace = timePlaceOf(series, table)
  if (timePlace === undefined) return

  const columns = valueColumns(series, table)
  const keys = columnsOf(series, isText).filter(([name]) => !columns.some(([other]) => other === name))
  const seriesNames = [series.measurement, ...Object.values(series.tags)]

  for (const row of series.rows) {
    const time = Date.parse(String(row[timePlace]))
    if (Number.isNaN(time)) continue

    const names = [...seriesNames, ...keys.map(([, place]) => String(row[place] ?? ''))]
    for (const [column, place] of columns) {
      if (row[place] !== null) yield { names: [...names, column], time, value: String(row[place]) }
    }
  }
}

const lastTime = ({ points }: FoundRow): number => points.at(-1)?.time ?? 0

/** In the order of their points, the rows would change places whenever a state changes. */
const byName = (a: FoundRow, b: FoundRow): number => a.index - b.index || compareNames(a.names.join(), b.names.join())

/** Series without a point in the range get only the rows and the colours that the others leave, the newest first. */
function drawnRows(all: FoundRow[], rangeStart: number): FoundRow[] {
  const live = all.filter((row) => lastTime(row) >= rangeStart).sort(byName)
  const silent = all.filter((row) => lastTime(row) < rangeStart).sort((a, b) => lastTime(b) - lastTime(a))

  const valuesOf = ({ points }: FoundRow): string[] => points.map(({ value }) => value)
  const values = new Set(live.slice(0, LINES_MAX).flatMap(valuesOf))
  const fitting: FoundRow[] = []
  for (const row of silent.slice(0, Math.max(LINES_MAX - live.length, 0))) {
    for (const value of valuesOf(row)) values.add(value)
    if (values.size <= STATES_MAX) fitting.push(row)
  }
  return [...live.slice(0, LINES_MAX), ...fitting.sort(byName)]
}

/** `undefined` if no series has both times and values. `rangeStart` is needed if there are points before the range. */
export function statesOf(tables: Table[], rangeStart = Number.NEGATIVE_INFINITY): States | undefined {
  const found = new Map<string, FoundRow>()
  for (const [index, table] of tables.entries()) {
    for (const series of table.series()) {
      for (const { names, time, value } of pointsOf(series, table)) {
        // A tag may be a column in some rows of a series, and a group in others.
        const key = JSON.stringify([index, names.filter(Boolean)])
        const row = found.get(key) ?? { index, names, points: [] }
        row.points.push({ time, value })
        found.set(key, row)
      }
    }
  }

  for (const { points } of found.values()) points.sort((a, b) => a.time - b.time)
  const drawn = drawnRows([...found.values()], rangeStart)
  if (drawn.length === 0) return undefined

  const isDistinctive = (name: string): boolean => name !== '' && drawn.some(({ names }) => !names.includes(name))
  const rows = drawn.map((row) => ({
    label: [...new Set(row.names.filter(isDistinctive))].join(', '),
    changes: row.points.filter(({ value }, index) => value !== row.points[index - 1]?.value),
    silentSince: lastTime(row) < rangeStart ? lastTime(row) : undefined,
  }))
  return {
    rows,
    values: [...new Set(rows.flatMap(({ changes }) => changes.map(({ value }) => value)))].sort(),
    from: Math.min(...drawn.map(({ points }) => points[0]?.time ?? 0)),
    to: Math.max(...drawn.map(lastTime)),
    isCut: drawn.length < found.size,
  }
}

/** The states of a result that is better drawn than only listed: it has no numbers, and few values over some time. */
export function evidentStates(tables: Table[]): States | undefined {
  const isDoubtful = tables.some((table) =>
    [...table.series()].some((series) => columnsOf(series, isNumber).length > 0 || hasUnknownValue(series, table)),
  )
  const states = isDoubtful ? undefined : statesOf(tables)
  return states && states.from < states.to && states.values.length <= STATES_MAX ? states : undefined
}

/** The last state of a query with a limit may have ended in a row that was left out. */
export const hasLimit = (query: string): boolean => /\blimit\b/i.test(query)
