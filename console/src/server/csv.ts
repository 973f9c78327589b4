/** Splits CSV that arrives in pieces. */

export interface CsvCell {
  text: string
  isQuoted: boolean
}

export class CsvSplitter {
  private state: 'unquoted' | 'in quotes' | 'after quote' = 'unquoted'
  private text = ''
  private record: CsvCell[] = []

  /** False if a record has begun, and not ended. */
  get isComplete(): boolean {
    return this.text === '' && this.record.length === 0
  }

  /** What has arrived of a record's first cell, while that cell is open and has no quotes. */
  get unquotedStart(): string {
    return this.state === 'unquoted' && this.record.length === 0 ? this.text : ''
  }

  /** Cuts a piece of the text into the parts that `push` takes. */
  static parts(piece: string): string[] {
    return piece.match(/[^",\r\n]+|[",\r\n]/g) ?? []
  }

  /** Returns the record that a part completes. An empty line is a record with one empty cell. */
  push(part: string): CsvCell[] | undefined {
    if (part === '"') {
      if (this.state === 'after quote') this.text += part
      this.state = this.state === 'in quotes' ? 'after quote' : 'in quotes'
    } else if (this.state !== 'in quotes' && (part === ',' || part === '\n')) {
      this.record.push({ text: this.text, isQuoted: this.state !== 'unquoted' })
      this.state = 'unquoted'
      this.text = ''
      if (part === '\n') return this.record.splice(0)
    } else if (this.state === 'in quotes' || part !== '\r') {
      this.text += part
    }
    return undefined
  }
}
