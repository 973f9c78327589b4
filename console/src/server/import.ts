/** The route that imports line protocol, CSV and workbooks. */
import { hasStatus, json, RequestError } from './request'

export type ImportParameters = Record<string, string>
export type Role = 'time' | 'tag' | 'field' | 'measurement' | 'ignored' | 'tag_set' | 'field_name' | 'field_value'
export type FieldType = 'float' | 'integer' | 'unsigned' | 'boolean' | 'string'

export interface TableColumn {
  name: string
  role: Role
  /** Null unless the column is a field with one known type. */
  type: FieldType | null
}

/**
 * The columns and first rows of a CSV file. If the options do not suit the file, the node sends it beside the error,
 * with types that it has inferred from the first rows only.
 */
export interface Table {
  columns: TableColumn[]
  /** The first 10 rows. Cells are cut off after 200 bytes. */
  rows: string[][]
  delimiter: string
  has_header: boolean
  /** Whether a table with other columns follows within the first 1,000 rows. Only the first table is described. */
  has_other_tables: boolean
  /** That of the first row. */
  measurement: string
  /** The zone of times that do not specify one. */
  timezone: string
  /** True if that zone applies, and is UTC only because nothing names one. It is false beside an error. */
  lacks_zone: boolean
  /** The sheet of a workbook, followed by the other ones that have data. */
  sheets: string[]
  /** The columns that may be tags, although most rows differ without them. */
  undecided: string[]
  /** Guesses from the first 1,000 rows, for options that the request does not set. The page chooses whether to send them. */
  suggested: { time?: string[]; tags?: string[]; columns?: string[]; skip_rows?: number }
}

export interface Report {
  /** The first points as line protocol, in a dry run. */
  points: string[]
  written: number
  refused: number
  /** For each reason: the first line that was rejected for it, and the number of such lines. */
  reasons: { line: number; lines: number; reason: string }[]
  warnings: string[]
  /** In a conflict, a row replaced a value of an earlier row with a different one. */
  csv?: { points: number; replaced: number; conflicts: number; empty_rows: number; exact: boolean }
  /** For line protocol: the lines with the series and time of an earlier line, and the conflicts among them. */
  overlap?: { merged: number; conflicts: number }
  first_measurement?: { name: string; numeric_field: string | null; start_ms: number; end_ms: number }
}

/** Has a report if the file can be imported, and a problem otherwise. */
export interface DryRun {
  report?: Report
  problem?: string
  table?: Table
}

export interface Source {
  /** Tells apart the versions of a file or text. */
  id: number
  /** Empty for typed text. */
  fileName: string
  content: Blob
}

export interface Destination {
  db: string
  rp: string
}

let lastSourceId = 0

export function newSource(fileName: string, content: Blob): Source {
  lastSourceId += 1
  return { id: lastSourceId, fileName, content }
}

async function upload<T>(
  { fileName, content }: Source,
  parameters: Partial<ImportParameters>,
  signal?: AbortSignal,
): Promise<T> {
  try {
    return await json<T>('api/v1/import', {
      method: 'POST',
      parameters: { ...parameters, file_name: fileName },
      body: content,
      signal,
    })
  } catch (error) {
    if (!hasStatus(error, 413)) throw error
    throw new RequestError(
      413,
      'The file is larger than the node accepts in one request. Use `hyperbytedb import` for it.',
    )
  }
}

export async function dryRun(
  source: Source,
  parameters: ImportParameters,
  destination: Destination | undefined,
  signal: AbortSignal,
): Promise<DryRun> {
  try {
    const query = { ...parameters, ...destination, dry_run: 'true' }
    const report = await upload<Report & { table?: Table }>(source, query, signal)
    return { report, table: report.table }
  } catch (error) {
    if (!hasStatus(error, 400)) throw error
    const prefix = `${source.fileName || 'the file'}: `
    const problem = error.message.startsWith(prefix) ? error.message.slice(prefix.length) : error.message
    return { problem, table: (error.body as { table?: Table } | undefined)?.table }
  }
}

export function importFile(source: Source, parameters: ImportParameters, destination: Destination): Promise<Report> {
  return upload<Report>(source, { ...parameters, ...destination })
}

/**
 * The node gives these statuses before it reads the file. It reports a failure during the write with status 400, but a
 * retention policy that does not exist cannot hold any of the points.
 */
export const wroteNothing = (error: Error): boolean =>
  error instanceof RequestError &&
  ((error.status > 400 && error.status < 500) || error.message.includes('retention policy not found'))
