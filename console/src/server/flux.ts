import { FluxReader } from '../flux/csv'
import { TIME_LIMIT_MS } from '../influxql/range'
import type { Part, Statements } from './query'
import { request } from './request'
import { INCOMPLETE } from './sql'
import { texts } from './stream'

/** The arguments of a range that holds all times. */
export const UNBOUNDED = `start: ${new Date(-TIME_LIMIT_MS).toISOString()}, stop: ${new Date(TIME_LIMIT_MS).toISOString()}`

/** Sends a Flux script. Unless it is confirmed, the node refuses one that writes. */
function requestFlux({ text, target: { extern }, isConfirmed }: Statements, signal?: AbortSignal): Promise<Response> {
  const query = JSON.stringify({ query: text, extern, dialect: { annotations: ['datatype', 'group', 'default'] } })
  const body = new Blob([query], { type: 'application/json' })
  return request('api/v2/query', { method: 'POST', parameters: { read_only: String(!isConfirmed) }, body, signal })
}

/** The rows of a response as they arrive. Throws at its end unless they are the whole result. */
async function* partsOf({ body }: Response): AsyncGenerator<Part> {
  const reader = new FluxReader()
  try {
    if (body) for await (const piece of texts(body)) yield* reader.push(piece)
  } catch (cause) {
    if (reader.failure === undefined) throw new Error(INCOMPLETE, { cause })
  }
  if (reader.failure !== undefined) throw new Error(`The result is incomplete. ${reader.failure}`)
  if (!reader.isComplete) throw new Error(INCOMPLETE)
}

export async function* streamFlux(script: Statements, signal: AbortSignal): AsyncGenerator<Part> {
  yield* partsOf(await requestFlux(script, signal))
}

/** The values of one column, over all results of a script that only reads. */
export async function fluxColumn(text: string, column: string, signal?: AbortSignal): Promise<string[]> {
  const found: string[] = []
  for await (const { series = [] } of partsOf(await requestFlux({ text, target: {} }, signal))) {
    for (const { columns, values = [] } of series) {
      for (const row of values) found.push(String(row[columns.indexOf(column)]))
    }
  }
  return found
}

/** The annotated CSV of a script's results, once it is known to be complete. */
export async function fluxCsv(script: Statements): Promise<Response> {
  const response = await requestFlux(script)
  const parts = partsOf(response.clone())
  while (!(await parts.next()).done);
  return response
}
