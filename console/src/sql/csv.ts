/**
 * Reads SQL results. They come as CSV, because it can be read row by row and keeps the order of the columns and every
 * digit. Strings are always quoted in it, and an empty cell without quotes is null.
 */
import { CsvSplitter } from '../server/csv'
import type { Cell } from '../server/query'

const WORDS = new Map<string, Cell>([
  ['', null],
  ['true', true],
  ['false', false],
  ['nan', Number.NaN],
  ['inf', Number.POSITIVE_INFINITY],
  ['-inf', Number.NEGATIVE_INFINITY],
])
/** A decimal of up to this many characters survives the conversion to a float. */
const EXACT_CHARACTERS = 16
/** Begins the last line of a result that has failed. No value looks like it, because it is not quoted. */
const FAILURE = /^Code: \d+\. DB::Exception: /

function unquotedCell(text: string): Cell {
  const word = WORDS.get(text)
  if (word !== undefined) return word
  const number = Number(text)
  if (/^-?\d+$/.test(text)) return Number.isSafeInteger(number) ? number : BigInt(text)
  const isExact = text.length <= EXACT_CHARACTERS || text.includes('e') || String(number) === text
  return isExact && !Number.isNaN(number) ? number : text
}

export class CsvReader {
  private readonly splitter = new CsvSplitter()
  /** Why the statement failed, if the text says so. */
  failure?: string

  /** Takes the next piece of the text, and returns the rows that it completes. */
  push(piece: string): Cell[][] {
    const rows: Cell[][] = []
    for (const part of CsvSplitter.parts(piece)) {
      if (this.failure !== undefined) {
        this.failure += part
      } else if (FAILURE.test(this.splitter.unquotedStart)) {
        this.failure = this.splitter.unquotedStart + part
      } else {
        const record = this.splitter.push(part)
        if (record) rows.push(record.map(({ text, isQuoted }) => (isQuoted ? text : unquotedCell(text))))
      }
    }
    return rows
  }
}

/** Numbers the repeated names of a header, because a table finds its columns by name. */
export function columnNames(header: Cell[]): string[] {
  const names = new Set<string>()
  for (const cell of header) {
    let name = String(cell)
    for (let number = 2; names.has(name); number++) name = `${cell} (${number})`
    names.add(name)
  }
  return [...names]
}
