/** Runs one query of a dashboard. Nothing here is confirmed, so the node refuses every change. */
import { allTimeRange } from '../../explorer/all-time'
import { assignsV } from '../../flux/syntax'
import { type Range, rangeBounds, runningSince, usesVariable, withRange } from '../../influxql/range'
import { Run } from '../../result/run'
import { isFlux } from '../document'
import { externOf } from './extern'
import { withSqlPlaceholders } from './parameters'
import { reducerFor } from './reduction'
import { withLiterals } from './references'
import type { Answer, QueryRequest } from './request'

const ANY_RANGE: Range = { last: '1h' }

async function effectiveRange(request: QueryRequest, signal: AbortSignal): Promise<Range> {
  const { query, range = ANY_RANGE, values } = request
  // The newest row would otherwise be that of an empty time bucket in the future.
  if ('period' in range) return { ...range, endsNow: request.reduction?.showsNewest }

  const isAllTime = 'last' in range && range.last === 'all'

  return isAllTime && isFlux(request) ? allTimeRange(withLiterals(query, new Map(values)), signal) : range
}

function prepare(request: QueryRequest, range: Range): Run {
  const { query, language, database, retentionPolicy, values } = request
  const text = language ? withRange(query, range, language) : query
  const target = { database, policy: retentionPolicy, language, values }
  if (language === 'influxql') return new Run(text, target, false)
  if (language === 'sql') return new Run(withSqlPlaceholders(text), target, false)

  const extern = assignsV(query) ? undefined : externOf(query, values, range, Date.now())
  return new Run(text, { language: 'flux', extern }, false)
}

/** A failure is an answer too. */
export async function runQuery(request: QueryRequest, signal: AbortSignal): Promise<Answer> {
  try {
    const range = await effectiveRange(request, signal)
    signal.throwIfAborted()

    const readsRange = usesVariable(request.query, '$time', request.language ?? 'flux')
    const span = readsRange ? rangeBounds(range, Date.now()) : undefined
    const run = prepare(request, range)
    signal.addEventListener('abort', () => run.stop())
    await run.go(request.reduction && reducerFor(request.reduction))

    const { results, isCut, isReduced, error } = run.progress.value
    const refusal = results.find((result) => result.error)?.error
    const receivedAt = Date.now()
    return {
      results,
      isCut,
      isReduced,
      receivedAt,
      span,
      runningSince: request.language && span && runningSince(request.query, range, request.language, receivedAt),
      error: refusal === undefined ? error : new Error(refusal),
    }
  } catch (error) {
    return { results: [], isCut: false, error: error as Error }
  }
}
