/**
 * Guesses the language of a text that InfluxQL's parser has refused. `hyperbytedb query` has the same rules, and the
 * tests of both read `tests/wrong-language.json`.
 */
import { isSignificant, type Token, tokens } from '../influxql/tokens'

/** In SQL, these follow a value. InfluxQL has none of them there. */
const SQL_OPERATORS = 'BETWEEN HAVING ILIKE IN IS JOIN LIKE NOT OVER UNION WHEN'.split(' ')
/** A name follows these, and that may be a word of SQL. */
const BEFORE_NAME = 'AND AS BY FROM INTO OR SELECT WHERE'.split(' ')

const upper = (token: Token | undefined): string => token?.text.toUpperCase() ?? ''

function isFlux(all: Token[]): boolean {
  const [first = '', second = ''] = all.map(upper)
  const hasPipe = all.some(({ text }, index) => text === '|' && all[index + 1]?.text === '>')
  const beginsWithName = /^[A-Z_]/.test(first) && !['SELECT', 'EXPLAIN'].includes(first)
  return hasPipe || ['IMPORT', 'OPTION'].includes(first) || (beginsWithName && ['(', '='].includes(second))
}

function isSqlPair(previous: Token | undefined, token: Token): boolean {
  if (!previous) return false
  if (upper(previous) === 'INTERVAL') return token.kind === 'number' || token.kind === 'string'

  const endsValue = previous.kind === 'symbol' ? previous.text === ')' : !BEFORE_NAME.includes(upper(previous))
  return endsValue && SQL_OPERATORS.includes(upper(token))
}

function isSql(all: Token[], message: string): boolean {
  const [first = '', second = ''] = all.map(upper)
  if (['WITH', 'DESCRIBE'].includes(first) || (first === 'SHOW' && second === 'TABLES')) return true
  if (first !== 'SELECT') return false
  return message.includes('only ORDER BY time') || all.some((token, index) => isSqlPair(all[index - 1], token))
}

/** `message` is the error with which the text has failed as InfluxQL. */
export function likelyLanguage(text: string, message: string): 'flux' | 'sql' | undefined {
  if (!message.includes('error parsing query: ')) return undefined

  // SQL's tokens have the comments and quotes of all three languages.
  const all = tokens(text, 'sql').filter(isSignificant)
  if (isFlux(all)) return 'flux'
  return isSql(all, message) ? 'sql' : undefined
}
