/** Finds the one value that a single value or a gauge shows. */
import { nanosecondsOf } from '../../correction/readings'
import { columnsOf, isNumber, isTime, timePlaceOf } from '../../result/lines'
import { cellText, type SeriesRows, type Table } from '../../result/table'
import type { Cell } from '../../server/query'

/** A value, and the row that has it. */
interface Found {
  value: Cell
  row: Cell[]
  /** Missing if no row has a time. */
  time?: Time
}

/** The places of the columns that may have the value, the best one first. */
function valuePlaces(series: SeriesRows, table: Table): number[] {
  const named = series.places.get('_value')
  if (named !== undefined) return [named]
  if (series.places.size === 1) return [0]

  const numbers = columnsOf(series, isNumber)
  if (numbers.length > 0) return numbers.map(([, place]) => place)

  const timePlace = timePlaceOf(series, table)
  const isKey = (name: string): boolean => name in series.tags || (table.language === 'flux' && name.startsWith('_'))
  const places = [...series.places]
    .filter(([name, place]) => !isKey(name) && place !== timePlace)
    .map(([, place]) => place)

  // In SQL the tags are columns too, and stand before the value.
  return table.language === 'sql' ? places.slice(-1) : places
}

/** A time, whose nanoseconds are read only if its milliseconds are those of another. */
interface Time {
  text: string
  ms: number
}

const isLater = (time: Time, other: Time): boolean =>
  time.ms === other.ms
    ? time.text !== other.text && nanosecondsOf(time.text) > nanosecondsOf(other.text)
    : time.ms > other.ms

/**
 * The newest value of all tables. As in InfluxDB, a value without a time has that of its window's end, and of values
 * with the same time the first one counts. If none has any time, the last one counts.
 */
export function findNewest(tables: Table[]): Found | undefined {
  let newest: (Found & { time: Time }) | undefined
  let last: Found | undefined

  for (const table of tables) {
    for (const series of table.series()) {
      const places = valuePlaces(series, table)
      const timePlace = timePlaceOf(series, table) ?? series.places.get('_stop') ?? -1

      for (const row of series.rows) {
        const value = places.map((place) => row[place] ?? null).find((cell) => cell !== null && !Number.isNaN(cell))
        if (value === undefined) continue

        last = { value, row }
        if (!isTime(row[timePlace])) continue

        const text = row[timePlace] as string
        const time = { text, ms: Date.parse(text) }
        if (!newest || isLater(time, newest.time)) newest = { ...last, time }
      }
    }
  }

  return newest ?? last
}

export const newestValue = (tables: Table[]): Cell | undefined => findNewest(tables)?.value

/** Over the whole range, SQL and Flux give each series one row, with its tags as columns. */
function splitByTagColumns(series: SeriesRows, tagNames: string[]): SeriesRows[] {
  const columns = [...series.places].filter(([name]) => tagNames.includes(name) && !(name in series.tags))
  if (columns.length === 0) return [series]

  return series.rows.map((row) => {
    const tags = Object.fromEntries(columns.map(([name, place]) => [name, cellText(row[place])]))
    return { ...series, tags, rows: [row] }
  })
}

/**
 * Names the series whose value is shown, if there are several. `tickedTags` are those of which the query asks for
 * several values. They name a single series too, because the others may have fallen silent.
 * `rowTags` are those by which a query without time buckets groups.
 */
export function newestSeriesRemark(tables: Table[], tickedTags: string[] = [], rowTags: string[] = []): string | false {
  const all = tables.flatMap((table) => [...table.series()]).flatMap((series) => splitByTagColumns(series, rowTags))
  if (all.length === 1) return tickedTags.flatMap((tag) => all[0]?.tags[tag] ?? []).join(', ') || false

  const row = findNewest(tables)?.row
  const shown = row && all.find(({ rows }) => rows.includes(row))
  if (!shown) return false

  const distinctive = Object.entries(shown.tags).filter(([key, value]) => all.some(({ tags }) => tags[key] !== value))
  return `${distinctive.map(([, value]) => value).join(', ') || shown.measurement}, one of ${all.length} series`
}
