/** What the explorer asks the node: which measurements exist, what they hold, and when. */
import { source } from '../influxql/quote'
import { type Range, rangeText, TIME_LIMIT_MS, withRange } from '../influxql/range'
import { type PolicyMeasurements, policiesWith, searchMeasurements } from '../server/policies'
import { query } from '../server/query'
import { type Field, fields, NAMES_MAX, tags, tagValues } from '../server/schema'
import { MINUTE_MS, zone, zoneName } from '../time/zone'
import { type QuerySpec, timeRange } from './query-spec'
import { firstField, isNumeric, type Selection, tagColumns, withSelection } from './selection'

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

/** How often the tree looks for changes that other clients have made. */
export const SCHEMA_POLL_MS = 15_000

export const ALL_TIME: Range = { last: 'all' }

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
): Promise<{ sources: Source[]; isCut: boolean; defaultPolicy?: string }> {
  const found = await searchMeasurements(database, text, signal)
  return {
    sources: toSources(database, found),
    isCut: found.some(({ names }) => names.length >= NAMES_MAX),
    defaultPolicy: found.find(({ policy }) => policy.isDefault)?.policy.name,
  }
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
  const types = new Map<string, string[]>()
  for (const { name, type } of allFields) types.set(name, [...(types.get(name) ?? []), type])
  return { fields: [...types].map(([name, all]) => ({ name, type: all.join(', ') })), tags: allTags }
}

/** The first and the last point of a measurement within a range. */
export interface Extent {
  first: number
  last: number
  /** The fields that the last point has. */
  lastFields: string[]
}

export async function loadExtent(from: Source, range: Range, signal: AbortSignal): Promise<Extent | undefined> {
  const select = withRange(`SELECT *::field FROM ${sourceText(from)} WHERE $time ORDER BY time`, range)
  const results = await query(`${select} ASC LIMIT 1; ${select} DESC LIMIT 1`, { database: from.database }, signal)
  const [firstRow, lastRow] = results.map(([series]) => series?.values?.[0])
  if (!firstRow || !lastRow) return undefined
  const lastFields = results[1]?.[0]?.columns.filter((_, index) => index > 0 && lastRow[index] !== null) ?? []
  return { first: Date.parse(String(firstRow[0])), last: Date.parse(String(lastRow[0])), lastFields }
}

/** A range that holds both points, with round ends if they are far apart. */
export function spanAround({ first, last }: Pick<Extent, 'first' | 'last'>): TimeSpan {
  const margin = first === last ? SINGLE_POINT_MARGIN_MS : 0
  const unit = [MINUTE_MS, 1000].find((size) => last - first + 2 * margin >= 60 * size) ?? 1
  const start = (time: number): number => Math.floor(time / unit) * unit
  return {
    from: Math.max(start(first - margin), -TIME_LIMIT_MS),
    to: Math.min(start(last + margin) + unit, TIME_LIMIT_MS),
  }
}

async function firstGrouping(from: Source, tagNames: string[], signal: AbortSignal): Promise<string[]> {
  for (const tag of tagNames.slice(0, MAX_GROUP_CANDIDATES)) {
    const { length } = await tagValues(from.database, sourceText(from), tag, '', signal)
    if (length > 1 && length <= MAX_FIRST_LINES) return [tag]
  }
  return []
}

/** Selects one of the `preferred` fields if possible. */
async function firstSelection(
  from: Source,
  preferred: string[],
  wantsStates: boolean,
  signal: AbortSignal,
): Promise<Selection> {
  const columns = await loadColumns(from, signal)
  const candidates = columns.fields.filter(({ name }) => preferred.includes(name))
  const field = firstField(candidates, wantsStates)
  const numeric = field !== undefined && isNumeric(field)
  const fieldNames = columns.fields.map(({ name }) => name)
  return {
    measurement: from.measurement,
    // One field, because different fields rarely have the same unit.
    fields: field ? [field] : columns.fields.slice(0, 1),
    filters: [],
    groupBy: numeric ? await firstGrouping(from, columns.tags, signal) : [],
    function: numeric ? 'mean' : 'none',
    interval: 'auto',
    timeZone: zoneName(zone.value),
    tagColumns: tagColumns(fieldNames, columns.tags),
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

/**
 * The range in which a measurement is charted, and its points there. It is the range that holds all points if the wanted
 * one has too few for a line. That also replaces "all time", whose interval would be a day and which would end now.
 */
async function fitRange(from: Source, wanted: Range, signal: AbortSignal): Promise<{ range: Range; extent?: Extent }> {
  const isAllTime = rangeText(wanted) === rangeText(ALL_TIME)
  const extent = isAllTime ? undefined : await loadExtent(from, wanted, signal)
  if (extent && extent.first !== extent.last) return { range: wanted, extent }
  const whole = await loadExtent(from, ALL_TIME, signal)
  if (!whole || (extent && whole.first === whole.last)) return { range: wanted, extent }
  return { range: spanAround(whole), extent: whole }
}

/** The query that a click on a measurement runs. Unless a field is named, it takes one that is still written. */
export async function firstQuery(
  wanted: Source & { field?: string; wantsStates?: boolean },
  base: QuerySpec,
  signal: AbortSignal,
): Promise<QuerySpec> {
  const from = await resolve(wanted, signal)
  const { range, extent } = await fitRange(from, timeRange(base), signal)
  const preferred = wanted.field ? [wanted.field] : (extent?.lastFields ?? [])
  const selection = await firstSelection(from, preferred, wanted.wantsStates === true, signal)
  return withSelection({ ...base, db: from.database, rp: from.policy, range: rangeText(range) }, selection)
}

/** The same selection over the range that holds all points of its measurement. */
export async function withAllPoints(spec: QuerySpec, selection: Selection, signal: AbortSignal): Promise<QuerySpec> {
  const from = { database: spec.db ?? '', policy: spec.rp ?? '', measurement: selection.measurement }
  const { range } = await fitRange(from, ALL_TIME, signal)
  return withSelection({ ...spec, range: rangeText(range) }, selection)
}
