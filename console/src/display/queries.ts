/** The requests of a display. Nobody is there to reload it, so none of them may hang for ever. */
import { QueryQueue } from '../dashboards/queries/queue'
import type { Answer, QueryRequest } from '../dashboards/queries/request'
import { runQuery } from '../dashboards/queries/run'
import { hasStatus, RequestError } from '../server/request-error'
import { Shared } from '../shared'

/** A connection that a wireless network has dropped fails only much later, if at all. */
const QUERY_LIMIT_MS = 300_000

/** Stops the work and fails, as for a node that is away, if it takes longer than the limit. */
export function withinLimit<T>(
  limitMs: number,
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const stopping = new AbortController()
  signal.addEventListener('abort', () => stopping.abort(), { signal: stopping.signal })

  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      reject(new RequestError(0, `The node has not answered for ${limitMs / 1000} seconds.`))
      stopping.abort()
    }, limitMs)

    work(stopping.signal)
      .then(resolve, reject)
      .finally(() => {
        clearTimeout(timer)
        stopping.abort()
      })
  })
}

/** The node's refusals do not know that the rights come from a link. */
function withAdvice(answer: Answer): Answer {
  const message = answer.error?.message ?? ''
  if (!/not authorized|insufficient permissions|that you may read it/.test(message)) return answer

  const advice = 'If this display may not read the database, make a new link for which it is ticked.'
  return { ...answer, error: new Error(`${advice} The node says: ${message}`) }
}

export class DisplayQueries {
  readonly queue = new QueryQueue((request, signal) => this.run(request, signal))
  /** When the last refresh began that has reached the node with all its queries. */
  readonly updatedAt = new Shared(Date.now())
  private missCount = 0

  private async run(request: QueryRequest, signal: AbortSignal): Promise<Answer> {
    const answer = await withinLimit(QUERY_LIMIT_MS, signal, (limited) => runQuery(request, limited)).catch(
      (error: Error): Answer => ({ results: [], isCut: false, error }),
    )

    if (hasStatus(answer.error, 0) || hasStatus(answer.error, 503)) this.missCount++
    return withAdvice(answer)
  }

  async refresh(): Promise<void> {
    const began = Date.now()
    const missCount = this.missCount

    await this.queue.refresh()
    if (this.missCount === missCount) this.updatedAt.value = Math.max(this.updatedAt.value, began)
  }
}
