/**
 * Finds the token of the editor's text that an error message refers to. The node reports positions in the text that it
 * received, in which the variables of the time range were replaced.
 */
import { type Range, tokensWithRange } from '../influxql/range'
import { isSignificant, type Token, tokens, unquote } from '../influxql/tokens'
import type { Language } from '../language'

const POSITIONS: Record<Language, RegExp> = {
  influxql: /.*at line (\d+), char (\d+)/s,
  sql: /at line (\d+), column (\d+)/,
  flux: /line (\d+), column (\d+)/,
}

/** Messages without a position that name the culprit. */
const NAMES: Record<Language, RegExp[]> = {
  influxql: [
    /(?:function|arguments for|argument in|argument to) (\w+)/,
    /(?:database|retention policy) not found: "?(.*?)"?$/,
    /unsupported (\w+) iterator/,
  ],
  sql: [/`([^`]+)`/, /'([^']+)'/],
  flux: [],
}

/** The index in `text` of a 1-based line and column. The node counts columns in code points. */
function textIndex(text: string, line: number, column: number): number {
  const lines = text.split('\n')
  const lineStart = lines.slice(0, line - 1).reduce((sum, earlier) => sum + earlier.length + 1, 0)
  return lineStart + [...(lines[line - 1] ?? '')].slice(0, column - 1).join('').length
}

function tokenAtPosition(
  all: Token[],
  message: string,
  range: Range | undefined,
  language: Language,
): Token | undefined {
  const [, line, column] = POSITIONS[language].exec(message) ?? []
  if (!line) return undefined
  const typed = all.map(({ text }) => text)
  const sent = range ? tokensWithRange(typed.join(''), range, language) : typed
  let index = textIndex(sent.join(''), Number(line), Number(column))
  // InfluxQL reports a string at the character before its quote.
  const isEarly = (token: Token | undefined): boolean =>
    language === 'influxql' &&
    token?.kind === 'string' &&
    (message.includes(`found ${unquote(token)}`) || !/^'.*'$/s.test(token.text))
  for (const [number, text] of sent.entries()) {
    if (index < text.length) {
      const first = index === text.length - 1 && isEarly(all[number + 1]) ? number + 1 : number
      return all.slice(first).find(isSignificant) ?? all.filter(isSignificant).at(-1)
    }
    index -= text.length
  }
  return all.filter(isSignificant).at(-1)
}

/** Without a range, the node has received the text as it is. */
export function errorToken(
  message: string,
  text: string,
  range: Range | undefined,
  language: Language,
): Token | undefined {
  const all = tokens(text, language)
  const names = NAMES[language].flatMap((pattern) => pattern.exec(message)?.[1] ?? [])
  const isNamed = (token: Token): boolean => token.kind !== 'string' && names.includes(unquote(token))
  return tokenAtPosition(all, message, range, language) ?? all.find(isNamed)
}
