/** What the explorer asks the node: which measurements exist, what they hold, and when. */
import { identifier, source } from '../influxql/quote'
import { type Range, rangeText, TIME_LIMIT_MS, withRange } from '../influxql/range'
import { type PolicyMeasurements, policiesWith, searchMeasurements } from '../server/policies'
import { query } from '../server/query'
import { type Field, fields, NAMES_MAX, tags, tagValues } from '../server/schema'
import { MINUTE_MS, zone, zoneName } from '../time/zone'
import { type Question, timeRange } from './question'
import { freeName, isNumeric, type Selection, withSelection } from './selection'

/** A measurement in one retention policy. An empty policy stands for the default one. */
export interface Source {
  database: string
  policy: string
  measurement: string
}

export interface Columns {
  fields: Field[]
  tags: string[]
}

export interface TimeSpan {
  from: number
  to: number
}

/** The first click groups by a tag only if the chart then has at most this many lines. */
const MAX_FIRST_LINES = 10
/** How many tags the first click considers for grouping. */
const MAX_GROUP_CANDIDATES = 5
/** The margin of a range around a single point. */
const SINGLE_POINT_MARGIN_MS = 30 * MINUTE_MS

export const sourceText = ({ measurement, policy }: Source): string => source(measurement, policy)

const toSources = (database: string, found: PolicyMeasurements[]): Source[] =>
  found
    .flatMap(({ policy, names }) =>
      names.map((measurement) => ({ database, policy: policy.isDefault ? '' : policy.name, measurement })),
    )
    .sort((a, b) => a.measurement.localeCompare(b.measurement))

/** The measurements whose name contains a text, and whether there may be more of them. */
export async function searchSources(
  database: string,
  text: string,
  signal: AbortSignal,
): Promise<{ sources: Source[]; isCut: boolean }> {
  const found = await searchMeasurements(database, text, signal)
  return { sources: toSources(database, found), isCut: found.some(({ names }) => names.length >= NAMES_MAX) }
}

/** The measurement in each retention policy that has it. */
export const findInPolicies = async ({ database, measurement }: Source, signal: AbortSignal): Promise<Source[]> =>
  toSources(database, await policiesWith(database, measurement, signal))

export async function loadColumns(from: Source, signal: AbortSignal): Promise<Columns> {
  const [allFields, allTags] = await Promise.all([
    fields(from.database, sourceText(from), signal),
    tags(from.database, sourceText(from), signal),
  ])
  // A field is listed once for each type that it has. The first type is the one that queries use.
  const byName = new Map<string, Field>()
  for (const field of allFields) if (!byName.has(field.name)) byName.set(field.name, field)
  return { fields: [...byName.values()], tags: allTags }
}

/** The times of the first and the last point in a range. */
async function firstAndLast(from: Source, columns: string, range: Range, signal: AbortSignal): Promise<number[]> {
  // Like a grouping by time, a range that ends now leaves out future points.
  const end = 'last' in range && range.last !== 'all' ? ' AND time <= now()' : ''
  const select = withRange(`SELECT ${columns} FROM ${sourceText(from)} WHERE $time${end} ORDER BY time`, range)
  const results = await query(`${select} ASC LIMIT 1; ${select} DESC LIMIT 1`, { database: from.database }, signal)
  return results.flatMap(([series]) => series?.values?.map(([time]) => Date.parse(String(time))) ?? [])
}

/** A range that holds two times, with round ends if they are far apart. */
function spanAround(first: number, last: number): TimeSpan {
  const margin = first === last ? SINGLE_POINT_MARGIN_MS : 0
  const unit = [MINUTE_MS, 1000].find((size) => last - first + 2 * margin >= 60 * size) ?? 1
  const start = (time: number): number => Math.floor(time / unit) * unit
  return {
    from: Math.max(start(first - margin), -TIME_LIMIT_MS),
    to: Math.min(start(last + margin) + unit, TIME_LIMIT_MS),
  }
}

/** A range that holds all points of a measurement, or all values of one field. `undefined` if there are none. */
export async function dataSpan(
  from: Source,
  field: string | undefined,
  signal: AbortSignal,
): Promise<TimeSpan | undefined> {
  const [first, last] = await firstAndLast(from, field ? identifier(field) : '*', { last: 'all' }, signal)
  return first === undefined || last === undefined ? undefined : spanAround(first, last)
}

async function firstGrouping(from: Source, tagNames: string[], signal: AbortSignal): Promise<string[]> {
  for (const tag of tagNames.slice(0, MAX_GROUP_CANDIDATES)) {
    const { length } = await tagValues(from.database, sourceText(from), tag, '', signal)
    if (length > 1 && length <= MAX_FIRST_LINES) return [tag]
  }
  return []
}

async function firstSelection(from: Source, columns: Columns, signal: AbortSignal): Promise<Selection> {
  const numeric = columns.fields.find(isNumeric)
  const fieldNames = columns.fields.map(({ name }) => name)
  const taken = [...fieldNames, ...columns.tags]
  return {
    measurement: from.measurement,
    // One field, because different fields rarely have the same unit.
    fields: numeric ? [numeric] : columns.fields.slice(0, 1),
    filters: [],
    groupBy: numeric ? await firstGrouping(from, columns.tags, signal) : [],
    function: numeric ? 'mean' : 'none',
    interval: 'auto',
    timeZone: zoneName(zone.value),
    shadowedTags: columns.tags
      .filter((tag) => fieldNames.includes(tag))
      .map((tag) => [tag, freeName(`tag_${tag}`, taken)]),
  }
}

/** The source itself if it exists, and otherwise the measurement in another retention policy. */
async function resolve(wanted: Source, signal: AbortSignal): Promise<Source> {
  const found = await policiesWith(wanted.database, wanted.measurement, signal)
  const named = found.filter(({ policy }) => policy.name === wanted.policy)
  const [source] = toSources(wanted.database, named.length ? named : found)
  if (!source) throw new Error(`The database “${wanted.database}” has no measurement “${wanted.measurement}”.`)
  return source
}

/** The question that a click on a measurement asks. If the range has too few points for a line, it is replaced. */
export async function firstQuestion(wanted: Source, base: Question, signal: AbortSignal): Promise<Question> {
  const from = await resolve(wanted, signal)
  const selection = await firstSelection(from, await loadColumns(from, signal), signal)
  const question = withSelection({ ...base, db: from.database, rp: from.policy }, selection)
  const field = selection.fields[0]?.name
  if (field === undefined) return question
  const [first, last] = await firstAndLast(from, identifier(field), timeRange(base), signal)
  if (first !== last) return question
  const span = await dataSpan(from, field, signal)
  const isOnlyPoint = first !== undefined && span && rangeText(span) === rangeText(spanAround(first, first))
  return span && !isOnlyPoint ? { ...question, range: rangeText(span) } : question
}
