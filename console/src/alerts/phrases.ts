/** Takes lists of tokens apart, in any of the three languages. They have neither spaces nor comments. */
import { type Token, unquote } from '../influxql/tokens'

const SHAPES: Partial<Record<Token['kind'], string>> = { word: 'N', name: 'N', string: 'S', regex: 'R' }

/** Whether a token is one of these words, in any case and without quotes. */
export const isWord = (token: Token | undefined, ...words: string[]): boolean =>
  words.includes(token?.text.toLowerCase() ?? '')

export function nameAt(all: Token[], index: number): string | undefined {
  const token = all[index]
  return token && unquote(token)
}

/** The tokens with `N` for each name, `S` for a string and `R` for a regular expression, such as `N ( N ) as N`. */
export const shapeOf = (all: Token[]): string =>
  all.map(({ kind, text }) => SHAPES[kind] ?? text.toLowerCase()).join(' ')

/** The tokens as they were typed, on one line. */
export const textOf = (all: Token[]): string =>
  all.map(({ text, from }, index) => (index > 0 && all[index - 1]?.to !== from ? ` ${text}` : text)).join('')

function depthChange({ text }: Token): number {
  if (['(', '[', '{'].includes(text)) return 1
  return [')', ']', '}'].includes(text) ? -1 : 0
}

/** The index of the bracket that closes the one at `open`, or else the length. */
export function closingIndex(all: Token[], open: number): number {
  let depth = 0
  for (const [offset, token] of all.slice(open).entries()) {
    depth += depthChange(token)
    if (depth === 0) return open + offset
  }
  return all.length
}

/** Removes the brackets around the whole. */
export function withoutBrackets(all: Token[]): Token[] {
  const isEnclosed = all[0]?.text === '(' && closingIndex(all, 0) === all.length - 1
  return isEnclosed ? withoutBrackets(all.slice(1, -1)) : all
}

type Boundary = (token: Token, partSoFar: Token[]) => boolean

/** Begins a new part with each boundary that is outside of brackets. */
export function splitBefore(all: Token[], isBoundary: Boundary): Token[][] {
  let part: Token[] = []
  const parts = [part]
  let depth = 0
  for (const token of all) {
    if (depth === 0 && isBoundary(token, part)) {
      part = []
      parts.push(part)
    }
    part.push(token)
    depth += depthChange(token)
  }
  return parts
}

/** Like `splitBefore`, but leaves the boundaries out. */
export const splitAt = (all: Token[], isBoundary: Boundary): Token[][] =>
  splitBefore(all, isBoundary).map((part, index) => (index === 0 ? part : part.slice(1)))
