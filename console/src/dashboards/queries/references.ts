/** Finds the dashboard's variables in a Flux script. */
import { beginsArgument, enclosingBrackets, follows, significantTokens } from '../../flux/script'
import { assignsV, FLUX_KEYWORDS, fluxString } from '../../flux/syntax'
import { type Token, unquote } from '../../influxql/tokens'

export interface Reference {
  name: string
  /** Where it stands in the script. */
  from: number
  to: number
}

/** These stand for the time range, even if a template has a variable of the same name. */
const RANGE_NAMES = ['timeRangeStart', 'timeRangeStop', 'windowPeriod']

/** Whether one of a script's functions has a parameter `v`, whose members are not the dashboard's variables. */
export function hasParameterV(script: string): boolean {
  const all = significantTokens(script)
  const brackets = enclosingBrackets(all)

  return all.some(
    ({ text }, index) =>
      text === 'v' &&
      beginsArgument(all, index) &&
      !brackets[index]?.call &&
      [',', ')', '='].includes(all[index + 1]?.text ?? ''),
  )
}

function inString({ text, from }: Token): Reference[] {
  const withoutEscapes = text.replace(/\\./gs, '__')

  return [...withoutEscapes.matchAll(/\$\{([^}]*)/g)].flatMap((match) => {
    const start = from + match.index + '${'.length
    return allReferences(match[1] ?? '').map(({ name, from, to }) => ({ name, from: start + from, to: start + to }))
  })
}

function allReferences(script: string): Reference[] {
  const all = significantTokens(script)

  return all.flatMap((token, index): Reference[] => {
    if (token.kind === 'string') return inString(token)
    if (token.text !== 'v' || follows(all, index, '.')) return []

    const [next, member, end] = all.slice(index + 1, index + 4)
    if (next?.text === '.' && member) return [{ name: member.text, from: token.from, to: member.to }]

    const isIndexed = next?.text === '[' && member?.kind === 'string' && end?.text === ']'
    return isIndexed ? [{ name: unquote(member), from: token.from, to: end.to }] : []
  })
}

/** The places where a script uses variables other than those of the time range, in the order of its text. */
export const referencesIn = (script: string): Reference[] =>
  assignsV(script) ? [] : allReferences(script).filter(({ name }) => !RANGE_NAMES.includes(name))

function replaced(script: string, by: (name: string) => string | undefined): string {
  return referencesIn(script).reduceRight((text, { name, from, to }) => {
    const replacement = by(name)
    return replacement === undefined ? text : text.slice(0, from) + replacement + text.slice(to)
  }, script)
}

/** The script with string literals in place of the variables, for the Query page, which has no variables. */
export function withLiterals(script: string, values: Map<string, string>): string {
  return replaced(script, (name) => {
    const value = values.get(name)
    return value === undefined ? undefined : fluxString(value)
  })
}

/** A name that Flux reserves can only stand in brackets. */
export const withRenamedReference = (script: string, from: string, to: string): string =>
  replaced(script, (name) => {
    if (name !== from) return undefined
    return FLUX_KEYWORDS.has(to) ? `v[${fluxString(to)}]` : `v.${to}`
  })
