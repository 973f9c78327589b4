import { type Typed, tokenAt, typedAt } from '../completion'
import { isSignificant, type Token, tokens, unquote } from '../influxql/tokens'

/** A table as a statement names it. */
export interface SqlTable {
  /** A database, or `database/policy`. */
  qualifier?: string
  name: string
  alias?: string
}

/** Either the tables of a qualifier or the columns of some tables may stand at the cursor. */
export type SqlCompletion = Typed & ({ kind: 'tables'; qualifier?: string } | { kind: 'columns'; tables: SqlTable[] })

/** The tokens after which an expression begins. */
const BEFORE_EXPRESSION = new Set(
  `SELECT DISTINCT WHERE AND OR NOT BY HAVING QUALIFY ON USING CASE WHEN THEN ELSE BETWEEN ( , + - * / % = < >`.split(
    ' ',
  ),
)
const CLAUSES = new Set('SELECT FROM JOIN ON USING WHERE BY HAVING QUALIFY WINDOW LIMIT SETTINGS'.split(' '))

const upper = (token: Token | undefined): string => token?.text.toUpperCase() ?? ''

const nameOf = (token: Token | undefined): string | undefined =>
  token?.kind === 'name' || token?.kind === 'word' ? unquote(token) : undefined

/** The indexes at which the name of a table may begin. */
function tableIndexes(all: Token[]): number[] {
  // The current clause at each depth of brackets.
  const clauses = ['']
  return all.flatMap((token, index) => {
    const word = upper(token)
    if (word === '(') clauses.push('')
    else if (word === ')') clauses.pop()
    else if (CLAUSES.has(word)) clauses.splice(-1, 1, word)

    const isListed = word === ',' && clauses.at(-1) === 'FROM'
    const isDescribed = index === 0 && (word === 'DESCRIBE' || word === 'DESC')
    return word === 'FROM' || word === 'JOIN' || isListed || isDescribed ? [index + 1] : []
  })
}

function tableAt(all: Token[], index: number): SqlTable[] {
  const isQualified = all[index + 1]?.text === '.'
  const nameIndex = isQualified ? index + 2 : index
  const name = nameOf(all[nameIndex])
  if (name === undefined) return []

  const alias = nameOf(all[upper(all[nameIndex + 1]) === 'AS' ? nameIndex + 2 : nameIndex + 1])
  return [{ qualifier: isQualified ? nameOf(all[index]) : undefined, name, alias }]
}

/** What may stand at the cursor; `undefined` where that is neither a table nor a column. */
export function sqlCompletionAt(text: string, at: number): SqlCompletion | undefined {
  const all = tokens(text, 'sql')
  const typed = typedAt(all, at)
  if (!typed || ['string', 'variable'].includes(tokenAt(all, at)?.kind ?? '')) return undefined

  const significant = all.filter(isSignificant)
  const index = significant.filter(({ to }) => to <= typed.from).length
  const qualifier = significant[index - 1]?.text === '.' ? nameOf(significant[index - 2]) : undefined
  const start = qualifier === undefined ? index : index - 2
  const indexes = tableIndexes(significant)
  if (indexes.includes(start)) return { ...typed, kind: 'tables', qualifier }

  const previous = upper(significant[start - 1])
  const isAfterAllColumns = previous === '*' && BEFORE_EXPRESSION.has(upper(significant[start - 2]))
  if (!BEFORE_EXPRESSION.has(previous) || isAfterAllColumns) return undefined

  const tables = indexes.flatMap((tableIndex) => tableAt(significant, tableIndex))
  const isMeant = ({ name, alias }: SqlTable): boolean => qualifier === undefined || [name, alias].includes(qualifier)
  return { ...typed, kind: 'columns', tables: tables.filter(isMeant) }
}
