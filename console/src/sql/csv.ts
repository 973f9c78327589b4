/**
 * Reads SQL results. They come as CSV, because it can be read row by row and keeps the order of the columns and every
 * digit. Strings are always quoted in it, and an empty cell without quotes is null.
 */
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
  private state: 'unquoted' | 'in quotes' | 'after quote' = 'unquoted'
  private text = ''
  private row: Cell[] = []
  /** Why the statement failed, if the text says so. */
  failure?: string

  /** Takes the next piece of the text, and returns the rows that it completes. */
  push(piece: string): Cell[][] {
    const rows: Cell[][] = []
    for (const [part] of piece.matchAll(/[^",\n]+|[",\n]/g)) {
      if (this.failure !== undefined) {
        this.failure += part
      } else if (this.state === 'unquoted' && !this.row.length && FAILURE.test(this.text)) {
        this.failure = this.text + part
      } else if (part === '"') {
        if (this.state === 'after quote') this.text += part
        this.state = this.state === 'in quotes' ? 'after quote' : 'in quotes'
      } else if (this.state === 'in quotes' || (part !== ',' && part !== '\n')) {
        this.text += part
      } else {
        this.row.push(this.state === 'unquoted' ? unquotedCell(this.text) : this.text)
        this.state = 'unquoted'
        this.text = ''
        if (part === '\n') rows.push(this.row.splice(0))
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
