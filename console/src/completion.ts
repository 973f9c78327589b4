/** What completion does alike in all languages: finding the text that a choice replaces, and ordering the choices. */
import type { Token } from './influxql/tokens'

/** The word, name or string at the cursor. It is empty between tokens. */
export interface Typed {
  /** The part of the text that a choice replaces. */
  from: number
  to: number
  /** What stands before the cursor, without quotes. */
  typed: string
}

/** A name, and the text that is inserted for it. */
export interface Candidate {
  name: string
  choice: string
}

const isQuoted = ({ kind }: Token): boolean => kind === 'name' || kind === 'string'

/** Whether a quoted token ends with its closing quote. */
export const isClosed = ({ text }: Token): boolean => /^(["'`])(?:[^\\]|\\.)*\1$/s.test(text)

/**
 * Whether a closed token may be one name. Counting quotes does not tell, because one too many can turn the `//` of a URL
 * into a comment that hides the last quote.
 */
const looksWhole = ({ text }: Token, next: Token | undefined): boolean =>
  !text.includes('\n') && /^(?:$|[\s)\]},;.:=<>!+])/.test(next?.text ?? '')

/** The token that ends at the cursor or contains it, unless that is white space or a symbol. */
export const tokenAt = (all: Token[], at: number): Token | undefined =>
  all.find(({ from, to, kind }) => from < at && at <= to && kind !== 'space' && kind !== 'symbol')

/** What is being typed at the cursor; `undefined` where nothing can be completed, such as in a comment. */
export function typedAt(all: Token[], at: number): Typed | undefined {
  const token = tokenAt(all, at)
  if (!token) return { from: at, to: at, typed: '' }
  if (['comment', 'number', 'regex'].includes(token.kind)) return undefined

  const beginning = token.text.slice(0, at - token.from)
  if (!isQuoted(token)) return { from: token.from, to: at, typed: beginning }
  if (isClosed(token) && at === token.to) return undefined

  // A quote that was just opened pairs up with the next one in the text. What stands between them must not be replaced.
  const isPaired = all.filter(isQuoted).every(isClosed) && looksWhole(token, all[all.indexOf(token) + 1])
  return { from: token.from, to: isPaired ? token.to : at, typed: beginning.slice(1).replace(/\\(.)/g, '$1') }
}

/** The choices whose names contain what is typed. Those that begin with it come first. */
export function rank(candidates: Candidate[], typed: string): string[] {
  const position = ({ name }: Candidate): number => name.toLowerCase().indexOf(typed.toLowerCase())
  const beginning = candidates.filter((candidate) => position(candidate) === 0)
  const containing = candidates.filter((candidate) => position(candidate) > 0)
  return [...new Set([...beginning, ...containing].map(({ choice }) => choice))]
}
