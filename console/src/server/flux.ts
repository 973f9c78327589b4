import { FluxReader } from '../flux/csv'
import type { Part, Statements } from './query'
import { request } from './request'
import { INCOMPLETE } from './sql'
import { texts } from './stream'

/** Sends a Flux script. Unless it is confirmed, the node refuses one that writes. */
function requestFlux({ text, isConfirmed }: Statements, signal?: AbortSignal): Promise<Response> {
  const query = JSON.stringify({ query: text, dialect: { annotations: ['datatype', 'group', 'default'] } })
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

/** The annotated CSV of a script's results, once it is known to be complete. */
export async function fluxCsv(script: Statements): Promise<Response> {
  const response = await requestFlux(script)
  const parts = partsOf(response.clone())
  while (!(await parts.next()).done);
  return response
}
