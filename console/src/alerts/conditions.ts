/** Reads filters from a condition in InfluxQL, SQL or Flux. */
import { isPlainString } from '../flux/script'
import { regex } from '../influxql/quote'
import { type Token, unquote } from '../influxql/tokens'
import { type Filter, filterOf, filterProblem, withFilter } from './filters'
import { isWord, nameAt, shapeOf, splitAt, withoutBrackets } from './phrases'

/** The parts of a condition that must all be true. */
export function conjuncts(condition: Token[]): Token[][] {
  const all = withoutBrackets(condition)
  if (splitAt(all, (token) => isWord(token, 'or')).length > 1) return [condition]

  // The first `AND` after a `BETWEEN` belongs to that.
  const isJoint = (token: Token, before: Token[]): boolean => {
    const last = before.filter((other) => isWord(other, 'and', 'between')).at(-1)
    return isWord(token, 'and') && !isWord(last, 'between')
  }
  const parts = splitAt(all, isJoint)
  return parts.length > 1 ? parts.flatMap(conjuncts) : [all]
}

/** The name that a comparison begins with, and the rest. Flux writes `r.name` or `r["name"]`. */
function splitName(comparison: Token[]): [name: string | undefined, rest: Token[]] {
  const shape = shapeOf(comparison)
  if (shape.startsWith('N . N')) return [nameAt(comparison, 2), comparison.slice(3)]
  if (shape.startsWith('N [ S ]')) return [nameAt(comparison, 2), comparison.slice(4)]
  if (!shape.startsWith('N')) return [undefined, comparison]

  const hasCast = shape.startsWith('N : :') && isWord(comparison[3], 'tag')
  return [nameAt(comparison, 0), comparison.slice(hasCast ? 4 : 1)]
}

const patternIn = ({ text }: Token): string =>
  text.slice(1, -1).replace(/\\./gs, (escaped) => (escaped === '\\/' ? '/' : escaped))

/** The regular expression for a pattern of SQL's `LIKE`. */
function likePattern(text: string): string {
  const whole = `^${regex(text).replaceAll('_', '.').replaceAll('%', '.*')}$`
  return whole.replace(/^\^\.\*(?=..)|\.\*\$$/g, '')
}

function readComparison(comparison: Token[]): Filter | undefined {
  const [tag, rest] = splitName(withoutBrackets(comparison))
  const last = rest.at(-1)
  if (tag === undefined || !last) return undefined

  const shape = shapeOf(rest)
  const isExclusion = /^(!|<|not)/.test(shape)
  if (/^[=!] ~ R$/.test(shape)) return { tag, isExclusion, pattern: patternIn(last) }

  if (/^(not )?i?like S$/.test(shape) && !last.text.includes('\\')) {
    const flags = shape.includes('ilike') ? '(?i)' : ''
    return { tag, isExclusion, pattern: flags + likePattern(unquote(last)) }
  }

  if (!/^((=|= =|! =|< >) S|(not )?in \( S( , S)* \))$/.test(shape)) return undefined

  // In InfluxQL, an empty value finds the series without the tag. In Flux, it finds none.
  const strings = rest.filter(({ kind }) => kind === 'string')
  const areValues = strings.every((token) => isPlainString(token) && unquote(token))
  return areValues ? { tag, isExclusion, values: [...new Set(strings.map(unquote))] } : undefined
}

/** The filter that means the same as one of the `conjuncts`, if there is one. */
export function readFilter(conjunct: Token[]): Filter | undefined {
  const choices = splitAt(withoutBrackets(conjunct), (token) => isWord(token, 'or')).map(readComparison)
  const [first] = choices
  if (!first || filterProblem(first)) return undefined
  if (choices.length === 1) return first

  const lists = choices.map(
    (choice) => choice?.tag === first.tag && !choice.isExclusion && 'values' in choice && choice.values,
  )
  if (!lists.every((list) => list !== false)) return undefined
  return { tag: first.tag, isExclusion: false, values: [...new Set(lists.flat())] }
}

/** Adds a filter that must be true as well. Returns `undefined` if its tag would then need two. */
export function narrowed(filters: Filter[], filter: Filter): Filter[] | undefined {
  const earlier = filterOf(filters, filter.tag)
  if (!earlier) return withFilter(filters, filter)
  if (!earlier.isExclusion || !filter.isExclusion || 'pattern' in earlier || 'pattern' in filter) return undefined
  return withFilter(filters, { ...filter, values: [...new Set([...earlier.values, ...filter.values])] })
}
