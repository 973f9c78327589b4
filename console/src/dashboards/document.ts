/**
 * A dashboard as the node stores it. Its cells and variables have the format of InfluxDB's templates. They come from
 * files that anybody may have written, so an option counts only if it has the right type.
 */
import type { Language } from '../language'

export interface CellQuery {
  query: string
  /** Only a query from the Query page names its language. Its time range keeps the meaning that it had there. */
  language?: Language
  database?: string
  retentionPolicy?: string
}

/** One cell, with whatever options its template has given it. */
export type DashboardCell = Record<string, unknown>

export interface Variable {
  name: string
  type?: unknown
  language?: unknown
  query?: unknown
  values?: unknown
  selected?: unknown
  /** The tag whose values the query lists, if the console has written it. */
  tagSource?: unknown
  /** The names that it had before it was renamed in the console, the latest first. */
  formerNames?: unknown
}

export interface Dashboard {
  id: string
  name: string
  description?: string
  revision: string
  /** Whether the user may change and delete it. */
  canWrite: boolean
  charts: DashboardCell[]
  variables: Variable[]
  /** What is shown to a viewer who has not chosen anything else, as the page's address has it. */
  opensWith?: { range?: string; refresh?: string }
}

export const asText = (value: unknown): string => (typeof value === 'string' ? value : '')

export const asNumber = (value: unknown): number | undefined =>
  typeof value === 'number' && Number.isFinite(value) ? value : undefined

export const asList = (value: unknown): unknown[] => (Array.isArray(value) ? value : [])

export const asRecord = (value: unknown): Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Record<string, unknown>) : {}

export const asRecords = (value: unknown): Record<string, unknown>[] => asList(value).map(asRecord)

export const isSame = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b)

export const isFlux = ({ language = 'flux' }: CellQuery): boolean => language === 'flux'
