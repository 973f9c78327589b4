/** Keeps a spreadsheet from running the text in a CSV file. Anybody who may write points chooses that text. */

/** One cell, with the comma or line end behind it. */
const CELL = /("[^"]*(?:""[^"]*)*"|[^",\n]*?)(,|\r?\n)/y
const FORMULA = /^"?\s*[=+\-@]/
/** Much of Europe splits cells at semicolons, and some imports at tabs. Our quotation marks then protect nothing. */
const BEFORE_INNER_FORMULA = /[;\t\r\n](?=[" ]*[=+\-@])/g
const NUMBER = /^"?[+-]?(?:(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?|inf|nan)"?$/i

/** An apostrophe makes a spreadsheet take the cell for text. */
function protectCell(cell: string): string {
  const text = cell.replace(BEFORE_INNER_FORMULA, "$&'")
  if (!FORMULA.test(cell) || NUMBER.test(cell)) return text
  return text.startsWith('"') ? `"'${text.slice(1)}` : `'${text}`
}

export class FormulaGuard {
  /** The beginning of a cell that is not complete yet. */
  private rest = ''

  /** Takes the next piece of the text, and returns the cells that it completes. */
  push(piece: string): string {
    const text = this.rest + piece
    const cells: string[] = []
    let end = 0
    CELL.lastIndex = 0
    for (let match = CELL.exec(text); match; match = CELL.exec(text)) {
      cells.push(protectCell(match[1] ?? ''), match[2] ?? '')
      end = CELL.lastIndex
    }
    this.rest = text.slice(end)
    return cells.join('')
  }

  /** False if the text so far stops within a cell, or is no CSV. */
  get isComplete(): boolean {
    return this.rest === ''
  }
}
