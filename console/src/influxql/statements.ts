import { withoutCredentials } from '../credentials'
import { isSignificant, type Token, tokens, unquote } from './tokens'

/** The statements of a text, without comments around them. */
export function statements(text: string): Token[][] {
  const found: Token[][] = [[]]
  for (const token of tokens(text)) {
    if (token.text === ';') found.push([])
    else if (isSignificant(token)) found.at(-1)!.push(token)
  }
  return found.filter((statement) => statement.length > 0)
}

const textOf = (statement: Token[], text: string) => text.slice(statement[0]!.from, statement.at(-1)!.to)

export const statementTexts = (text: string) => statements(text).map((statement) => textOf(statement, text))

const isWord = (token: Token | undefined, word: string) =>
  token?.kind === 'keyword' && token.text.toUpperCase() === word

/** Whether a statement has these names and symbols in a row, and not just in a string or a regular expression. */
function hasSequence(statement: Token[], sequence: string[]): boolean {
  const texts = statement.map((token) => (token.kind === 'string' ? '' : unquote(token).toLowerCase()))
  return texts.some((_, start) => sequence.every((text, offset) => texts[start + offset] === text))
}

/** Whether a statement or one of its subqueries has `GROUP BY time(…)`. */
export const groupsByTime = (statement: Token[]): boolean => hasSequence(statement.filter(isSignificant), ['time', '('])

/** Whether a statement has `fill(hold, …)`. */
export const holdsValues = (statement: Token[]): boolean => hasSequence(statement, ['fill', '(', 'hold'])

/** Whether a statement has `fill(hold, …)` or `increase()`, so that each result stands for its whole time bucket. */
export const followsSeries = (statement: Token[]): boolean =>
  holdsValues(statement) || hasSequence(statement, ['increase', '('])

/** Whether a statement adds up what a meter has counted, or a rate. */
export const hasTotals = (statement: Token[]): boolean =>
  ['increase', 'integral'].some((name) => hasSequence(statement, [name, '(']))

/** Whether a text may have a password, which nothing may keep. Tokens are not used, since they can be misread. */
export function hasPassword(text: string): boolean {
  const isOneSelect = /^\s*select\b[^;]*;?\s*$/i.test(text)
  const setsPassword = /\b(with|set)\s+password\b|\bcreate\s+user\b|(^|;)\s*set\s/i.test(text)
  return setsPassword || (!isOneSelect && /\bpassword\b/i.test(text)) || withoutCredentials(text) !== text
}

const OPTION_WORDS = new Set(['DURATION', 'REPLICATION', 'SHARD', 'DEFAULT', 'WITH'])

/** A statement up to its options, which says what it does to which object. */
export function withoutOptions(text: string): string {
  const option = statements(text)[0]?.find((token) => OPTION_WORDS.has(token.text.toUpperCase()))
  return text.slice(0, option?.from).trim()
}

/** The same statements with their plan and its cost; `undefined` if there is nothing to explain. */
export function explained(text: string): string | undefined {
  const selects = statements(text).filter((statement) => isWord(statement[0], 'SELECT'))
  return selects.map((statement) => `EXPLAIN ANALYZE ${textOf(statement, text)}`).join('; ') || undefined
}
