/** Runs one query of a dashboard. Nothing here is confirmed, so the node refuses every change. */
import { allTimeRange } from '../../explorer/all-time'
import { assignsV } from '../../flux/syntax'
import { lastPointsStatement } from '../../influxql/last-points'
import { ALL_TIMES, type Range, rangeBounds, timeBuckets, usesVariable, withRange } from '../../influxql/range'
import { withResultDays } from '../../result/days'
import { type Adjustments, type Progress, Run } from '../../result/run'
import type { Table } from '../../result/table'
import { DAY_MS } from '../../time/zone'
import { isFlux } from '../document'
import { findNewest } from '../views/newest-value'
import { externOf } from './extern'
import { withSqlPlaceholders } from './parameters'
import { reducerFor } from './reduction'
import { withLiterals } from './references'
import type { Answer, QueryRequest } from './request'

const ANY_RANGE: Range = { last: '1h' }
/** How far before the range a last point is looked for. This is the builder's longest limit for holding a value. */
const LOOK_BACK_MS = 30 * DAY_MS

async function effectiveRange(request: QueryRequest, signal: AbortSignal): Promise<Range> {
  const { query, range = ANY_RANGE, values } = request
  // The newest row would otherwise be that of an empty time bucket in the future.
  if ('period' in range) return { ...range, endsNow: request.reduction?.showsNewest }

  const isAllTime = 'last' in range && range.last === 'all'

  return isAllTime && isFlux(request) ? allTimeRange(withLiterals(query, new Map(values)), signal) : range
}

function sentText({ query, language }: QueryRequest, range: Range): string {
  const text = language ? withRange(query, range, language) : query
  return language === 'sql' ? withSqlPlaceholders(text) : text
}

function prepare(request: QueryRequest, range: Range, adjustments?: Adjustments): Run {
  const { query, language, database, retentionPolicy, values } = request
  const text = sentText(request, range)
  if (!isFlux(request))
    return new Run(text, { database, policy: retentionPolicy, language, values }, false, adjustments)

  const extern = assignsV(query) ? undefined : externOf(query, values, range, Date.now())
  return new Run(text, { language: 'flux', extern }, false)
}

async function complete(run: Run, { reduction }: QueryRequest, signal: AbortSignal): Promise<Progress> {
  signal.throwIfAborted()
  signal.addEventListener('abort', () => run.stop())
  await run.go(reduction && reducerFor(reduction))

  const progress = run.progress.value
  const refusal = progress.results.find((result) => result.error)?.error
  return refusal === undefined ? progress : { ...progress, error: new Error(refusal) }
}

/** Adds the state that each series had when the range began. */
async function withEarlierPoints(answer: Answer, request: QueryRequest, signal: AbortSignal): Promise<Answer> {
  const { results, span, isCut, error } = answer
  const query = request.language === 'influxql' ? lastPointsStatement(request.query) : undefined
  // The rows that were not read lie between the range's start and those that were.
  if (!query || !span || isCut || error) return answer

  const before = { from: ALL_TIMES.from, to: span.from }
  const earlier = await complete(prepare({ ...request, query }, before), request, signal)
  for (const { measurement, tags, places, rows } of earlier.results[0]?.table.series() ?? []) {
    results[0]?.table.add({ name: measurement, tags, columns: [...places.keys()], values: rows })
  }
  return { ...answer, hasEarlierPoints: true, error: earlier.error }
}

/** A sensor that writes only on change may have no point in a short range. */
async function orEarlierLastPoint(answer: Answer, request: QueryRequest, signal: AbortSignal): Promise<Answer> {
  const { results, span, error } = answer
  if (!span || error || findNewest(results.map(({ table }) => table))) return answer

  const before = { from: Math.max(span.from - LOOK_BACK_MS, ALL_TIMES.from), to: span.from }
  const earlier = await complete(prepare(request, before), request, signal)
  return { ...answer, results: earlier.results, error: earlier.error }
}

/** A failure is an answer too. */
export async function runQuery(request: QueryRequest, signal: AbortSignal): Promise<Answer> {
  const { query, language, lastPoint } = request
  try {
    let range = await effectiveRange(request, signal)
    const span = usesVariable(query, '$time', language ?? 'flux') ? rangeBounds(range, Date.now()) : undefined
    const reviseText = (tables: Table[]): string | undefined => {
      const judged = withResultDays(query, language ?? 'flux', range, tables, Date.now())
      range = judged.range
      return judged.isPartial ? sentText(request, range) : undefined
    }
    const { results, isCut, isReduced, error } = await complete(
      prepare(request, range, { reviseText }),
      request,
      signal,
    )

    const receivedAt = Date.now()
    const buckets = language && timeBuckets(query, range, language, receivedAt)
    const answer = { results, isCut, isReduced, receivedAt, span, buckets, error }
    if (lastPoint) return await orEarlierLastPoint({ ...answer, lastPoint }, request, signal)
    return request.showsStates ? await withEarlierPoints(answer, request, signal) : answer
  } catch (error) {
    return { results: [], isCut: false, error: error as Error }
  }
}
