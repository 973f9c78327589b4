import { callOf, type Part, parse, type Statements } from './query'
import { request } from './request'

/** Rows of one document: few enough to be read without a pause that somebody notices. */
const CHUNK_ROWS = '5000'
/** How long documents are read before the page may answer to its user, in milliseconds. */
const TURN_MS = 30

/** The text of a response, piece by piece. */
export async function* texts(body: ReadableStream<Uint8Array>): AsyncGenerator<string> {
  const reader = body.pipeThrough(new TextDecoderStream() as ReadableWritablePair<string, Uint8Array>).getReader()
  try {
    for (;;) {
      const { done, value } = await reader.read()
      if (done) break
      yield value
    }
  } finally {
    // Who stops reading stops the statement, too.
    await reader.cancel()
  }
}

async function* lines(body: ReadableStream<Uint8Array>): AsyncGenerator<string> {
  let pieces: string[] = []
  for await (const text of texts(body)) {
    const parts = text.split('\n')
    pieces.push(parts[0]!)
    if (parts.length === 1) continue
    yield pieces.join('')
    yield* parts.slice(1, -1)
    pieces = [parts.at(-1)!]
  }
  yield pieces.join('')
}

/** Runs statements and gives parts of their answers as they arrive. */
export async function* stream(statements: Statements, signal: AbortSignal): AsyncGenerator<Part> {
  const parameters = { chunked: 'true', chunk_size: CHUNK_ROWS }
  const response = await request('query', { ...callOf(statements, parameters), signal })
  let began = performance.now()
  for await (const line of lines(response.body!)) {
    if (!line) continue
    const { results = [], error } = parse(line)
    if (error) throw new Error(error)
    yield* results
    if (performance.now() - began < TURN_MS) continue
    await new Promise((resolve) => setTimeout(resolve))
    began = performance.now()
  }
}
