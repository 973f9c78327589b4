/**
 * "All time" in Flux. `aggregateWindow` fills the whole range with windows, so the range must fit the points instead of
 * reaching from 1677 to 2262.
 */
import { bucketArguments, significantTokens } from '../flux/script'
import { fluxString } from '../flux/syntax'
import type { Range } from '../influxql/range'
import { fluxColumn, UNBOUNDED } from '../server/flux'
import { hasStatus } from '../server/request'
import { ALL_TIME, spanAround } from './lookup'

/** The arguments of `from` for the buckets that a script reads. If it computes a name, that may be any bucket. */
async function readBuckets(script: string, signal: AbortSignal): Promise<string[]> {
  const texts = bucketArguments(significantTokens(script)).map(({ text }) => text)
  if (texts.every((text) => text !== undefined)) return [...new Set(texts)]

  const ids = await fluxColumn('buckets()', 'id', signal)
  return ids.map((id) => `bucketID: ${fluxString(id)}`)
}

/** The times of a bucket's first and last point. The node's reader finds them without reading the points between. */
async function firstAndLastTime(bucket: string, signal: AbortSignal): Promise<number[]> {
  const end = (selector: string, extreme: string): string =>
    `from(${bucket}) |> range(${UNBOUNDED}) |> ${selector}() |> keep(columns: ["_time"])
      |> ${extreme}(column: "_time") |> yield(name: "${selector}")`
  try {
    const times = await fluxColumn(`${end('first', 'min')}\n${end('last', 'max')}`, '_time', signal)
    return times.map(Date.parse)
  } catch (error) {
    // The script fails too, and its error says where it names the bucket.
    if (hasStatus(error, 404)) return []
    throw error
  }
}

/** The range that holds all points of a script's buckets. It stays unbounded if there are none. */
export async function allTimeRange(script: string, signal: AbortSignal): Promise<Range> {
  const times: number[] = []
  for (const bucket of await readBuckets(script, signal)) times.push(...(await firstAndLastTime(bucket, signal)))

  return times.length ? spanAround({ first: Math.min(...times), last: Math.max(...times) }) : ALL_TIME
}
