/** Chooses the colours of the editor. */
import type { Language } from '../language'
import { isSignificant, type Token, tokens } from './tokens'
import { FILL_OPTIONS, FUNCTIONS } from './words'

const CALLED = new Set([...FUNCTIONS, 'fill'])

/** Whether a word is a function or an option of `fill()`. Only its place tells it from a field or tag of that name. */
function isBuiltIn({ kind, text }: Token, at: number, significant: Token[]): boolean {
  if (kind !== 'word') return false
  if (significant[at + 1]?.text === '(') return CALLED.has(text.toLowerCase())

  const isInFill = significant[at - 1]?.text === '(' && significant[at - 2]?.text.toLowerCase() === 'fill'
  return isInFill && FILL_OPTIONS.includes(text)
}

/** The tokens of a text, among which InfluxQL's functions and the options of `fill()` look like keywords. */
export function highlighted(text: string, language: Language = 'influxql'): Token[] {
  const all = tokens(text, language)
  if (language !== 'influxql') return all

  const builtIn = new Set(all.filter(isSignificant).filter(isBuiltIn))
  return all.map((token) => (builtIn.has(token) ? { ...token, kind: 'keyword' } : token))
}
