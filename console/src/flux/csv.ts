/** Reads Flux results, which come as CSV with the annotations `#datatype`, `#group` and `#default`. */
import { CsvSplitter } from '../server/csv'
import type { Cell, Part, Series } from '../server/query'

/** Each record begins with the name of its annotation, the name of its result and the number of its table. */
const FIRST_COLUMN = 3
const RANGE_COLUMNS = ['_start', '_stop']
/** These name what was measured, so a chart can tell different quantities apart. */
const NAME_COLUMNS = ['_measurement', '_field']

interface Column {
  name: string
  type: string
  isKey: boolean
  fallback: string
  index: number
}

function cellOf(text: string, type: string): Cell {
  if (text === '') return null
  if (type === 'boolean') return text === 'true'
  if (type === 'double') return Number(text.replace('Inf', 'Infinity'))
  if (type !== 'long' && type !== 'unsignedLong') return text
  return Number.isSafeInteger(Number(text)) ? Number(text) : BigInt(text)
}

export class FluxReader {
  private readonly splitter = new CsvSplitter()
  private readonly annotations = new Map<string, string[]>()
  /** The columns of the current block, once its header has arrived. */
  private columns?: Column[]
  private isErrorBlock = false
  private readonly resultNumbers = new Map<string, number>()
  /** Why the script failed, if the text says so. */
  failure?: string

  /** False if the text so far lacks the empty line that ends a result. */
  get isComplete(): boolean {
    return this.splitter.isComplete && this.annotations.size === 0 && !this.columns
  }

  /** Takes the next piece of the text, and returns the rows that it completes, in the shape of InfluxQL results. */
  push(piece: string): Part[] {
    const parts: Part[] = []
    let table: { number?: string; rows: Cell[][] } | undefined
    for (const part of CsvSplitter.parts(piece)) {
      const record = this.splitter.push(part)?.map(({ text }) => text)
      if (!record) continue

      if (record.length === 1) {
        this.annotations.clear()
        this.columns = undefined
        table = undefined
      } else if (!this.columns) {
        this.readHead(record)
      } else if (this.isErrorBlock) {
        this.failure = record[1]
      } else {
        if (!table || table.number !== record[2]) {
          table = { number: record[2], rows: [] }
          parts.push(this.partOf(record, { ...seriesOf(record, this.columns), values: table.rows }))
        }
        table.rows.push(this.columns.map(({ index, type, fallback }) => cellOf(record[index] || fallback, type)))
      }
    }
    return parts
  }

  private readHead(record: string[]): void {
    const [label = ''] = record
    if (label.startsWith('#')) {
      this.annotations.set(label, record)
      return
    }
    this.isErrorBlock = record[1] === 'error'
    const annotation = (name: string, index: number): string => this.annotations.get(name)?.[index] ?? ''
    const columns = record.map((name, index) => ({
      name,
      type: annotation('#datatype', index),
      isKey: annotation('#group', index) === 'true',
      fallback: annotation('#default', index),
      index,
    }))
    // The range is wide and mostly the same in all rows, so it goes last.
    const rank = ({ name }: Column): number => Number(RANGE_COLUMNS.includes(name))
    this.columns = columns.slice(FIRST_COLUMN).sort((a, b) => rank(a) - rank(b))
  }

  private partOf(record: string[], series: Series): Part {
    const name = record[1] || (this.annotations.get('#default')?.[1] ?? '')
    const number = this.resultNumbers.get(name) ?? this.resultNumbers.size
    this.resultNumbers.set(name, number)
    return { statement_id: number, name, series: [series] }
  }
}

/** The group key names a series, except for its range: the windows of a series make one line. */
function seriesOf(record: string[], columns: Column[]): Series {
  const key = columns.filter(({ name, isKey }) => isKey && !RANGE_COLUMNS.includes(name))
  const pairs = key.map(({ name, index }): [string, string] => [name, record[index] ?? ''])
  const values = new Map(pairs)
  return {
    name: NAME_COLUMNS.flatMap((name) => values.get(name) ?? []).join(' '),
    tags: Object.fromEntries(pairs.filter(([name]) => !NAME_COLUMNS.includes(name))),
    columns: columns.map(({ name }) => name),
  }
}
