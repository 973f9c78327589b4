import type { Language } from '../language'
import { type Call, hasStatus, request } from './request'
import { withChanges } from './warned-changes'
import { lastWarnings } from './warnings'

export type Cell = string | number | bigint | boolean | null | Cell[]

export interface Series {
  name?: string
  tags?: Record<string, string>
  columns: string[]
  values?: Cell[][]
}

/** A part of the answer to one statement. */
export interface Part {
  statement_id: number
  /** The name of a Flux result. */
  name?: string
  series?: Series[]
  messages?: { level: string; text: string }[]
  error?: string
}

export interface Target {
  database?: string
  policy?: string
  /** InfluxQL if it is missing. */
  language?: Language
  /** Options for a Flux script, as a syntax tree. */
  extern?: unknown
  /** The values of the parameters of InfluxQL or SQL, by name. */
  values?: [string, string][]
}

/** Statements, and whether they may change something. */
export interface Statements {
  text: string
  target: Target
  /** The user has seen this text and agreed to it. */
  isConfirmed?: boolean
}

/**
 * The request for statements. Unless they are confirmed, the node refuses every change: only its parser knows what a
 * text does. The text is in the body, because it may contain a password and proxies log addresses.
 */
export function callOf({ text, target, isConfirmed }: Statements, parameters: Call['parameters'] = {}): Call {
  const params = target.values?.length ? { params: JSON.stringify(Object.fromEntries(target.values)) } : undefined
  return {
    method: 'POST',
    parameters: { db: target.database, rp: target.policy || undefined, ...parameters, read_only: String(!isConfirmed) },
    body: new URLSearchParams({ q: text, ...params }),
  }
}

/** Whether the node has executed nothing because the statements would change something. */
export const needsConfirmation = (error: unknown): boolean =>
  hasStatus(error, 403) && error.message.startsWith('read-only request')

/** Integers beyond 2^53 keep their digits. */
export function parse(text: string): { results?: Part[]; error?: string } {
  if (!/\d{16}/.test(text)) return JSON.parse(text)
  const exact = (_: string, value: unknown, context?: { source: string }) =>
    typeof value === 'number' && !Number.isSafeInteger(value) && /^-?\d+$/.test(context?.source ?? '')
      ? BigInt(context!.source)
      : value
  return JSON.parse(text, exact)
}

/** The series of each statement. Throws if one of them fails. */
export async function execute(statements: Statements, signal?: AbortSignal): Promise<Series[][]> {
  const response = await request('query', { ...callOf(statements), signal })
  const { results = [] } = parse(await response.text())
  if (statements.isConfirmed) lastWarnings.value = withChanges(lastWarnings.value, statements, results)

  const failed = results.find((result) => result.error)
  if (failed) throw new Error(failed.error)
  return results.map((result) => result.series ?? [])
}

/** The same for statements that only read. */
export function query(text: string, target: Target = {}, signal?: AbortSignal): Promise<Series[][]> {
  return execute({ text, target }, signal)
}

/** The rows of the first series of one statement. */
export async function rows(text: string, target?: Target, signal?: AbortSignal): Promise<Cell[][]> {
  const [series] = await query(text, target, signal)
  return series?.[0]?.values ?? []
}
