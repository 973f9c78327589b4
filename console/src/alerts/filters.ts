/** The conditions on tags that choose the series of an alert. */
import { fluxRegex, fluxString } from '../flux/syntax'
import { identifier, literal, regexLiteral } from '../influxql/quote'

/** Keeps the series whose tag has one of some values, or matches a regular expression. An exclusion keeps all others. */
export type Filter = { tag: string; isExclusion: boolean } & ({ values: string[] } | { pattern: string })

export const filterOf = (filters: Filter[], tag: string): Filter | undefined =>
  filters.find((filter) => filter.tag === tag)

/** Replaces the filter of a tag. One that has neither a value nor a pattern removes it. */
export function withFilter(filters: Filter[], filter: Filter): Filter[] {
  const others = filters.filter(({ tag }) => tag !== filter.tag)
  const isEmpty = 'pattern' in filter ? !filter.pattern : !filter.values.length
  return isEmpty ? others : [...others, filter]
}

/** Such as `attic, cellar` or `all but /^loop/`. */
export function choiceText(filter: Filter): string {
  const choice = 'pattern' in filter ? `/${filter.pattern}/` : filter.values.join(', ')
  return filter.isExclusion ? `all but ${choice}` : choice
}

export const filterText = (filter: Filter): string => `${filter.tag}: ${choiceText(filter)}`

/** Why a pattern cannot stand between slashes. The node checks the rest of its syntax. */
export function filterProblem(filter: Filter): string | undefined {
  if (!('pattern' in filter)) return undefined

  const subject = `The pattern for “${filter.tag}”`
  if (filter.pattern.startsWith('*'))
    return `${subject} needs no * at its start, since it is found anywhere in a value.`
  if (filter.pattern.includes('\n')) return `${subject} must be on one line.`
  if (filter.pattern.replace(/\\./g, '').includes('\\'))
    return `${subject} ends with a \\. Write \\\\ to find a backslash.`
  return undefined
}

function fluxCondition(filter: Filter): string {
  const tag = `r[${fluxString(filter.tag)}]`
  if ('pattern' in filter) return `${tag} ${filter.isExclusion ? '!~' : '=~'} ${fluxRegex(filter.pattern)}`

  const [operator, joint] = filter.isExclusion ? ['!=', ' and '] : ['==', ' or ']
  return filter.values.map((value) => `${tag} ${operator} ${fluxString(value)}`).join(joint)
}

/** The body of the function `where`. */
export function fluxFilters(filters: Filter[]): string {
  const needsBrackets = (filter: Filter): boolean =>
    filters.length > 1 && 'values' in filter && filter.values.length > 1 && !filter.isExclusion
  return filters
    .map((filter) => (needsBrackets(filter) ? `(${fluxCondition(filter)})` : fluxCondition(filter)))
    .join(' and ')
}

export function influxqlFilter(filter: Filter): string {
  const tag = `${identifier(filter.tag)}::tag`
  if ('pattern' in filter) return `${tag} ${filter.isExclusion ? '!~' : '=~'} ${regexLiteral(filter.pattern)}`

  const [operator, joint] = filter.isExclusion ? ['!=', ' AND '] : ['=', ' OR ']
  return filter.values.map((value) => `${tag} ${operator} ${literal(value)}`).join(joint)
}
