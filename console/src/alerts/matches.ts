/** The stored points that an alert would watch, for the preview in its form. */
import { sourceText } from '../explorer/lookup'
import { identifier, literal } from '../influxql/quote'
import { chartOf, type Lines } from '../result/lines'
import { Table } from '../result/table'
import { query, type Series } from '../server/query'
import type { Definition, Watched } from './definition'
import { influxqlFilter } from './filters'
import type { LatestPoint } from './latest'

/** More lines would hide each other. */
export const PREVIEW_LINES = 10

const hasTag = (tag: string, value: string): string => `${identifier(tag)}::tag = ${literal(value)}`

/** The result of a selector for each group. */
async function select(
  selector: string,
  watched: Watched,
  { last, condition, groups }: { last: string; condition?: string; groups: string[] },
  signal: AbortSignal,
): Promise<Series[]> {
  const conditions = [
    `time >= now() - ${last} AND time <= now()`,
    ...watched.filters.map(influxqlFilter),
    ...(condition ? [condition] : []),
  ]
  const column = `${selector}(${identifier(watched.field)}::field)`
  const where = conditions.map((text) => `(${text})`).join(' AND ')
  const grouping = groups.length ? `GROUP BY ${groups.join(', ')}` : ''
  const text = `SELECT ${column} FROM ${sourceText(watched)} WHERE ${where} ${grouping} fill(none)`
  const [series = []] = await query(text, { database: watched.database }, signal)
  return series
}

/** The latest point of each series that the alert has not forgotten. */
export async function loadLatest(definition: Definition, signal: AbortSignal): Promise<LatestPoint[]> {
  const series = await select('last', definition, { last: definition.forget, groups: ['*'] }, signal)
  return series.flatMap(({ tags = {}, values = [] }) =>
    values.map(([time, value]) => ({ tags, time: Date.parse(String(time)), value })),
  )
}

/** The last day of the subjects with the most extreme values. Means would hide the points that fire. */
export async function loadExtremes(
  watched: Watched,
  subjectTags: string[],
  selector: 'min' | 'max',
  signal: AbortSignal,
): Promise<Lines | undefined> {
  const groups = subjectTags.map(identifier)
  const extreme = ({ values }: Series): number => (selector === 'max' ? 1 : -1) * Number(values?.[0]?.[1])
  const ranked = (await select(selector, watched, { last: '1d', groups }, signal)).sort(
    (a, b) => extreme(b) - extreme(a),
  )
  const identify = ({ tags = {} }: Series): string =>
    Object.entries(tags)
      .map(([tag, value]) => hasTag(tag, value))
      .join(' AND ')
  const condition = ranked.length > PREVIEW_LINES ? ranked.slice(0, PREVIEW_LINES).map(identify).join(' OR ') : ''

  const table = new Table()
  const lines = { last: '1d', condition, groups: ['time(5m)', ...groups] }
  for (const series of await select(selector, watched, lines, signal)) table.add(series)
  return chartOf(table, true)
}
