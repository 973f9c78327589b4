import { FLUX_KEYWORDS, fluxPatterns } from '../flux/syntax'
import type { Language } from '../language'
import { SQL_KEYWORDS, SQL_PATTERNS } from '../sql/syntax'
import { KEYWORDS } from './words'

export type Kind =
  'space' | 'comment' | 'keyword' | 'word' | 'name' | 'string' | 'number' | 'regex' | 'variable' | 'symbol'

export interface Token {
  kind: Kind
  text: string
  from: number
  to: number
}

/** False for white space and comments. */
export const isSignificant = ({ kind }: Token): boolean => kind !== 'space' && kind !== 'comment'

/** A name or string without its quotes and escapes. */
export function unquote({ kind, text }: Token): string {
  if (kind !== 'name' && kind !== 'string') return text
  return text.slice(1, -1).replace(/\\(.)/gs, (_, escaped) => (escaped === 'n' ? '\n' : escaped))
}

const PATTERNS: [Kind, RegExp][] = [
  ['space', /\s+/y],
  ['comment', /--[^\n]*|\/\*[^]*?(?:\*\/|$)/y],
  ['name', /"(?:[^"\\\n]|\\.)*(?:"|$|(?=\n))/y],
  ['string', /'(?:[^'\\\n]|\\.)*(?:'|$|(?=\n))/y],
  ['variable', /\$\w*/y],
  ['number', /\d+(?:\.\d+)?(?:[a-zµ]+\d*)*|\.\d+/y],
  ['word', /[A-Za-z_]\w*/y],
]
const REGEX = /\/(?:[^/\\\n]|\\.)*(?:\/|$|(?=\n))/y

function match(pattern: RegExp, text: string, at: number): string | undefined {
  pattern.lastIndex = at
  return pattern.exec(text)?.[0]
}

/** A slash after a value divides; anywhere else it begins a regular expression. */
function endsValue(token: Token | undefined): boolean {
  if (!token) return false
  return (
    ['word', 'name', 'number', 'string', 'variable'].includes(token.kind) || token.text === ')' || token.text === ']'
  )
}

/** Splits a text into tokens that together are the whole text. What is not closed reaches to the end of its line. */
export function tokens(text: string, language: Language = 'influxql'): Token[] {
  const [patterns, keywords] =
    language === 'flux'
      ? [fluxPatterns(text), FLUX_KEYWORDS]
      : language === 'sql'
        ? [SQL_PATTERNS, SQL_KEYWORDS]
        : [PATTERNS, KEYWORDS]
  const found: Token[] = []
  let before: Token | undefined
  for (let at = 0; at < text.length;) {
    let token: Token = { kind: 'symbol', text: text[at]!, from: at, to: at + 1 }
    for (const [kind, pattern] of patterns) {
      const part = match(pattern, text, at)
      const isFluxMember = language === 'flux' && kind === 'variable' && text[at - 1] === '.'
      if (!part || isFluxMember) continue
      const isKeyword = kind === 'word' && keywords.has(language === 'flux' ? part : part.toUpperCase())
      token = { kind: isKeyword ? 'keyword' : kind, text: part, from: at, to: at + part.length }
      break
    }
    if (language !== 'sql' && token.text === '/' && !endsValue(before)) {
      const part = match(REGEX, text, at) ?? token.text
      token = { kind: 'regex', text: part, from: at, to: at + part.length }
    }
    found.push(token)
    if (isSignificant(token)) before = token
    at = token.to
  }
  return found
}
