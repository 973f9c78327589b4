import { CsvReader, columnNames } from '../sql/csv'
import type { Part, Statements } from './query'
import { hasStatus, request, RequestError } from './request'
import { texts } from './stream'

export const INCOMPLETE = "The result is incomplete: the connection broke. The node's log may give the cause."

/** The node reads the value of a parameter as it reads a field of tab-separated text. */
const escaped = (value: string): string =>
  value.replaceAll('\\', '\\\\').replaceAll('\t', '\\t').replaceAll('\n', '\\n')

/** Sends an SQL statement. SQL only reads, so it needs no confirmation. */
export async function requestSql({ text, target }: Statements, format: string, signal?: AbortSignal) {
  const parameters = { db: target.database || undefined, format }
  const body = new URLSearchParams({ q: text })
  for (const [name, value] of target.values ?? []) body.set(`param_${name}`, escaped(value))

  try {
    return await request('api/v1/sql', { method: 'POST', parameters, body, signal })
  } catch (error) {
    if (!hasStatus(error, 501)) throw error
    throw new RequestError(501, `This node cannot run SQL, only InfluxQL: ${error.message}`)
  }
}

/** Runs an SQL statement, and yields its rows as they arrive, in the shape of an InfluxQL result. */
export async function* streamSql(statement: Statements, signal: AbortSignal): AsyncGenerator<Part> {
  const { body } = await requestSql(statement, 'csv', signal)
  if (!body) return
  const reader = new CsvReader()
  let columns: string[] | undefined
  try {
    for await (const piece of texts(body)) {
      const values = reader.push(piece)
      if (!values.length) continue
      columns ??= columnNames(values.shift() ?? [])
      yield { statement_id: 0, series: [{ columns, values }] }
    }
  } catch (cause) {
    if (reader.failure === undefined) throw new Error(INCOMPLETE, { cause })
  }
  // A proxy may hide that the connection broke.
  if (reader.failure !== undefined) throw new Error(`The result is incomplete. ${reader.failure.trim()}`)
}
