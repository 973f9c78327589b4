/** What a dashboard asks of the node, and what it gets. */
import type { Bounds } from '../../flux/window-period'
import { type Range, type TimeBuckets, usesRange } from '../../influxql/range'
import type { Result } from '../../result/run'
import type { CellQuery } from '../document'
import type { Reduction } from './reduction'

export interface LastPoint {
  /** How long its value holds, if the user has chosen that. */
  holdMs?: number
}

/** Everything on which a query's answer depends. */
export interface QueryRequest extends CellQuery {
  /** Missing if the query does not use the dashboard's range. */
  range?: Range
  /** The variables that it uses, by name. */
  values: [string, string][]
  /** Missing if every row counts. */
  reduction?: Reduction
  /** Whether each value lasts until the next point, so that the last one before the range counts too. */
  showsStates?: boolean
  /** Present if the query finds the last point of each series, which may also lie before the range. */
  lastPoint?: LastPoint
}

export interface Answer {
  results: Result[]
  /** Whether there are more rows than were read. */
  isCut: boolean
  /** Whether only the rows that the cell draws were kept. */
  isReduced?: boolean
  /** When it arrived, in milliseconds since 1970. */
  receivedAt?: number
  /** The dashboard's range when the query ran, if the query reads that range. */
  span?: Bounds
  /** Missing for a template's script, whose rows are drawn as InfluxDB draws them. */
  buckets?: TimeBuckets
  /** Whether the results also have the last point before the range of each series. */
  hasEarlierPoints?: boolean
  /** That of the request. */
  lastPoint?: LastPoint
  error?: Error
  /** Why the node could not replace this answer with a newer one. */
  refreshError?: Error
}

export type ReducedQuery = Omit<QueryRequest, 'range' | 'values'>

export function requestFor(query: ReducedQuery, range: Range, values: [string, string][]): QueryRequest {
  // The tokens leave out what stands in a string's `${…}`.
  const followsRange = usesRange(query.query, query.language ?? 'flux') || /timeRangeSt|windowPeriod/.test(query.query)
  return { ...query, range: followsRange ? range : undefined, values }
}
