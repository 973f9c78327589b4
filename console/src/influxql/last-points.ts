import { statements } from './statements'

/** With these, the rows are not simply all the points that a statement selects. */
const RESHAPING_WORDS = ['INTO', 'LIMIT', 'OFFSET', 'SLIMIT', 'SOFFSET', 'DISTINCT']

/**
 * The statement that finds only the last point of each series that a text would show. `undefined` unless the text is
 * one statement that lists points, without functions or subqueries.
 */
export function lastPointsStatement(text: string): string | undefined {
  const [statement = [], another] = statements(text)
  const words = statement.map(({ kind, text }) => (kind === 'name' || kind === 'string' ? '' : text.toUpperCase()))
  const beforeConditions = words.slice(0, words.indexOf('WHERE'))
  const listsPoints = words[0] === 'SELECT' && words.includes('WHERE') && !beforeConditions.includes('(')
  if (another || !listsPoints || words.some((word) => RESHAPING_WORDS.includes(word))) return undefined

  const startOf = (word: string): number | undefined => statement[words.indexOf(word)]?.from
  const end = statement.at(-1)?.to
  const zoneStart = startOf('TZ') ?? end
  const select = text.slice(0, startOf('ORDER') ?? zoneStart)

  // `LIMIT` counts in each group. Tags that a wildcard shows as columns must become groups, to keep a point for each.
  const grouping = !words.includes('GROUP') && beforeConditions.includes('*') ? '\nGROUP BY *' : ''
  return `${select}${grouping}\nORDER BY time DESC LIMIT 1 ${text.slice(zoneStart, end)}`.trimEnd()
}
