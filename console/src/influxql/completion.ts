import { type Typed, tokenAt, typedAt } from '../completion'
import { isSignificant, type Token, tokens } from './tokens'
import { FILL_OPTIONS, FUNCTIONS, SHOWN, STATEMENTS } from './words'

/** Names that only the server knows. */
export type Names = 'databases' | 'measurements' | 'tags' | 'fields' | 'values'

/** What may stand at a place of a text. */
export interface Completion extends Typed {
  words: string[]
  names: Names[]
  /** What the statement reads from, as it stands there. */
  source: string
  /** The tag whose values are wanted. */
  tag: string
}

const AFTER_SOURCE = ['WHERE $time', 'WHERE', 'GROUP BY', 'ORDER BY time DESC', 'LIMIT', 'SLIMIT']
/** Unlike the other fills, this one also has a meaning without `GROUP BY`. */
const HOLD = 'fill(hold, 1d)'
const FILLS = ['fill(none)', 'fill(previous)', 'fill(linear)', 'fill(0)', HOLD]
const AFTER_GROUP = [...FILLS, 'ORDER BY time DESC', 'LIMIT', 'SLIMIT']
const IN_FILL = FILL_OPTIONS.map((option) => (option === 'hold' ? 'hold, 1d' : option))

type Place = Pick<Completion, 'words' | 'names'>

const upper = (token: Token | undefined) => (token?.kind === 'keyword' ? token.text.toUpperCase() : token?.text)

/** The last word before a place that decides what may follow. */
function clauseOf(before: Token[]): string | undefined {
  const clauses = ['SELECT', 'FROM', 'WHERE', 'GROUP', 'ORDER']
  return upper(before.filter((token) => token.kind === 'keyword' && clauses.includes(upper(token)!)).at(-1))
}

function placeAfter(before: Token[]): Place {
  const last = upper(before.at(-1))
  const isOpen = ['SELECT', 'WHERE', 'AND', 'OR', 'BY', ',', '(', '+', '-', '*', '/'].includes(last ?? '')
  if (last === '(' && before.at(-2)?.text.toLowerCase() === 'fill') return { words: IN_FILL, names: [] }

  switch (last) {
    case undefined:
      return { words: STATEMENTS, names: [] }
    case 'SHOW':
      return { words: SHOWN, names: [] }
    case 'ON':
    case 'DATABASE':
      return { words: [], names: ['databases'] }
    case 'FROM':
    case 'INTO':
    case 'MEASUREMENT':
      return { words: [], names: ['measurements'] }
  }
  switch (clauseOf(before)) {
    case 'SELECT':
      return isOpen && before.at(-1)?.text !== '*'
        ? { words: FUNCTIONS.map((name) => `${name}()`), names: ['fields', 'tags'] }
        : { words: ['FROM', 'AS', 'INTO'], names: [] }
    case 'FROM':
      return last === ',' ? { words: [], names: ['measurements'] } : { words: AFTER_SOURCE, names: [] }
    case 'WHERE':
      if (last === '=') return { words: [], names: ['values'] }
      return isOpen
        ? { words: ['$time', 'time'], names: ['tags', 'fields'] }
        : { words: ['AND', 'OR', ...AFTER_SOURCE.slice(2), HOLD], names: [] }
    case 'GROUP':
      if (last === 'GROUP') return { words: ['BY'], names: [] }
      return isOpen ? { words: ['time($interval)', '*'], names: ['tags'] } : { words: AFTER_GROUP, names: [] }
    case 'ORDER':
      return { words: ['BY time DESC', 'LIMIT', 'SLIMIT'], names: [] }
    default:
      return { words: ['ON', 'FROM', 'WHERE', 'WITH KEY =', 'LIMIT'], names: [] }
  }
}

const isName = (token: Token | undefined) =>
  !!token && (['name', 'word', 'regex'].includes(token.kind) || token.text === '.')

/** What the last `FROM` of a statement names. */
function sourceOf(statement: Token[]): string {
  const at = statement.map((token, at) => upper(token) === 'FROM' && isName(statement[at + 1])).lastIndexOf(true)
  if (at < 0) return ''
  const after = statement.slice(at + 1)
  const end = after.findIndex((token) => !isName(token))
  return after
    .slice(0, end < 0 ? undefined : end)
    .map((token) => token.text)
    .join('')
}

/** The name in front of `=` or `!=`, without quotes. */
function comparedTag(before: Token[]): string {
  const token = before.filter((token) => token.kind === 'name' || token.kind === 'word').at(-1)
  return unquoted(token?.text ?? '')
}

const unquoted = (text: string) => text.replace(/^["']|["']$/g, '').replace(/\\(.)/g, '$1')

/** What may stand at a place; `undefined` inside of a comment, number or regular expression. */
export function completionAt(text: string, at: number): Completion | undefined {
  const all = tokens(text)
  const typed = typedAt(all, at)
  if (!typed) return undefined
  const { from } = typed
  const begin = all.filter((token) => token.text === ';' && token.to <= from).at(-1)?.to ?? 0
  const end = all.find((token) => token.text === ';' && token.from >= from)?.from ?? text.length
  const statement = all.filter((token) => token.from >= begin && token.to <= end && isSignificant(token))
  const before = statement.filter((token) => token.to <= from)
  const place = placeAfter(before)
  if (tokenAt(all, at)?.kind === 'string' && !place.names.includes('values')) return undefined
  return {
    ...place,
    ...typed,
    source: sourceOf(statement),
    tag: place.names.includes('values') ? comparedTag(before) : '',
  }
}
