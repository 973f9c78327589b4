/** Decides whether the value of a single value or a gauge is still current at the end of its range. */
import { holdsValues, statements } from '../../influxql/statements'
import { timePlaceOf } from '../../result/lines'
import type { Table } from '../../result/table'
import { outerCalls } from '../../time/grouping'
import { MINUTE_MS } from '../../time/zone'
import type { CellQuery } from '../document'
import type { Answer, LastPoint } from '../queries/request'
import { findNewest } from './newest-value'

/** Many sensors pause this long, and the clock of a tablet may be minutes off. */
const PAUSE_MS = 60 * MINUTE_MS

export interface ValueAge {
  /** `expired` means that the query's own limit for holding the value has passed. */
  state: 'old' | 'expired'
  /** The time of an old value, or the time since which there has been none. */
  since: number
}

/** InfluxQL gives a total the time of the range's start, and a maximum its own time. Neither is an age. */
function summarizesRange({ query, language }: CellQuery): boolean {
  const [statement = []] = language === 'influxql' ? statements(query) : []
  const from = statement.findIndex(({ text }) => text.toUpperCase() === 'FROM')
  const functions = outerCalls(statement.slice(0, from)).map(({ name }) => name)
  const hasTimeBuckets = outerCalls(statement).some(({ name }) => name === 'time')

  const isOfOnePoint = functions.length === 0 || (functions.join() === 'last' && !holdsValues(statement))
  return !hasTimeBuckets && !isOfOnePoint
}

/** The time of the first row after `time`, if that is before `end`. */
function nextRowTime(tables: Table[], time: number, end: number): number | undefined {
  let next = end
  for (const table of tables) {
    for (const series of table.series()) {
      const timeIndex = timePlaceOf(series, table) ?? -1
      for (const row of series.rows) {
        const rowTime = Date.parse(String(row[timeIndex]))
        if (rowTime > time && rowTime < next) next = rowTime
      }
    }
  }
  return next < end ? next : undefined
}

function pointAge(time: number, end: number, { holdMs }: LastPoint): ValueAge | undefined {
  if (holdMs === undefined) return time < end - PAUSE_MS ? { state: 'old', since: time } : undefined
  return time + holdMs < end ? { state: 'expired', since: time + holdMs } : undefined
}

/** `undefined` for a current value. A template's script has none, because it is shown as InfluxDB shows it. */
export function valueAge(query: CellQuery, answer: Answer): ValueAge | undefined {
  const { results, span, buckets, receivedAt, lastPoint } = answer
  const tables = results.map(({ table }) => table)
  const time = findNewest(tables)?.time?.ms
  if (!query.language || !time || !receivedAt) return undefined

  const end = Math.min(span?.to ?? receivedAt, receivedAt)
  if (lastPoint) return pointAge(time, end, lastPoint)
  if (summarizesRange(query)) return undefined

  const isHeld = query.language === 'influxql' && statements(query.query).some(holdsValues)
  const emptySince = isHeld ? nextRowTime(tables, time, end) : undefined
  if (emptySince !== undefined) return { state: 'expired', since: emptySince }

  // This is the total of a subquery.
  if (!buckets && span && Math.abs(time - span.from) < MINUTE_MS) return undefined

  const currentSince = buckets?.lastSince ?? end - (buckets?.lengthMs ?? 0) - PAUSE_MS
  return time < currentSince ? { state: 'old', since: time } : undefined
}
