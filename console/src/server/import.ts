import { json, RequestError } from './request'

/** How a file is read: the options of `hyperbytedb import`, under their names there. */
export type Options = Record<string, string>

export interface Imported {
  /** The first points as line protocol, if none is written. */
  points: string[]
  written: number
  refused: number
  /** Why lines were refused: the first one of each reason, and how many there are. */
  reasons: { line: number; lines: number; reason: string }[]
  warnings: string[]
  /** What has become of the rows of a CSV file. In a conflict, a value was replaced by a different one. */
  csv?: { rows: number; points: number; values: number; replaced: number; conflicts: number; exact: boolean }
}

export interface Source {
  name: string
  content: Blob
  /** When it was given, which tells it apart from others of its name. */
  at: number
}

/** What a file is, by its name. Exports say themselves what they are. */
export const isCsv = ({ name }: Source) => /\.(csv|tsv)(\.gz)?$/i.test(name)

/** As on a command line, quotes are no part of a value. The node reads an empty list as none that is given. */
const unquoted = (value: string) => value.replace(/^'(.*)'$/, '$1') || ','

/** Reads a file, and writes its points unless it is a dry run. */
export async function importFile(
  source: Source,
  options: Options,
  isDry: boolean,
  signal?: AbortSignal,
): Promise<Imported> {
  const given = Object.entries(options).filter(([, value]) => value)
  const parameters = Object.fromEntries(given.map(([name, value]) => [name.replace('-', '_'), unquoted(value)]))
  const call = {
    method: 'POST',
    parameters: { ...parameters, file_name: isCsv(source) ? source.name : '', dry_run: String(isDry) },
    body: source.content,
    signal,
  } as const
  try {
    return await json<Imported>('api/v1/import', call)
  } catch (error) {
    if (!(error instanceof RequestError) || error.status !== 413) throw error
    throw new Error('The file is too large for a browser. `hyperbytedb import` takes files of any size.')
  }
}
