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

/** The kinds of cell that are drawn, with their names in the menu. */
export const KINDS = {
  Xy: 'Chart',
  Single_Stat: 'Single value',
  Single_Stat_Plus_Line: 'Single value and chart',
  Gauge: 'Gauge',
  Table: 'Table',
  Markdown: 'Note',
}

export type Kind = keyof typeof KINDS

export const asText = (value: unknown): string => (typeof value === 'string' ? value : '')

export const asNumber = (value: unknown): number | undefined =>
  typeof value === 'number' && Number.isFinite(value) ? value : undefined

export const asList = (value: unknown): unknown[] => (Array.isArray(value) ? value : [])

export const asRecord = (value: unknown): Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Record<string, unknown>) : {}

export const asRecords = (value: unknown): Record<string, unknown>[] => asList(value).map(asRecord)

/** `undefined` for a kind that is not drawn. */
export const kindOf = (cell: DashboardCell): Kind | undefined =>
  (Object.keys(KINDS) as Kind[]).find((kind) => kind.toLowerCase() === asText(cell.kind).toLowerCase())

/** The name that the page shows. InfluxDB shows none for a note, whose name is therefore rarely meaningful. */
export const cellName = (cell: DashboardCell): string =>
  kindOf(cell) === 'Markdown' ? 'Note' : asText(cell.name).trim() || 'Unnamed cell'

function languageOf(name: unknown): Language | undefined {
  return name === 'influxql' || name === 'sql' || name === 'flux' ? name : undefined
}

/** Whether a cell shows nothing but one value. */
export const isSingleValue = (cell: DashboardCell): boolean =>
  kindOf(cell) === 'Single_Stat' || kindOf(cell) === 'Gauge'

export const isChart = (cell: DashboardCell): boolean =>
  kindOf(cell) === 'Xy' || kindOf(cell) === 'Single_Stat_Plus_Line'

export const isStack = ({ position, geom }: DashboardCell): boolean => position === 'stacked' || geom === 'stacked'

/** The queries that a cell runs. As in InfluxDB, a single value or a gauge runs only its first. */
export function queriesOf(cell: DashboardCell): CellQuery[] {
  if (kindOf(cell) === 'Markdown') return []

  const queries = asRecords(cell.queries)
    .map((query) => ({
      query: asText(query.query),
      language: languageOf(query.language),
      database: asText(query.database) || undefined,
      retentionPolicy: asText(query.retentionPolicy) || undefined,
    }))
    .filter(({ query }) => query.trim() !== '')
  return isSingleValue(cell) ? queries.slice(0, 1) : queries
}

export const isFromQueryPage = (cell: DashboardCell): boolean => queriesOf(cell).some(({ language }) => language)

export const isFlux = ({ language = 'flux' }: CellQuery): boolean => language === 'flux'
