import type { Kind } from '../influxql/tokens'

export const FLUX_KEYWORDS = new Set('and else exists if import not option or package return then with'.split(' '))

const RANGE_VARIABLE: [Kind, RegExp] = ['variable', /v\.(?:timeRangeStart|timeRangeStop|windowPeriod)\b/y]

/** A quote that is not closed extends to the end of the text. */
const PATTERNS: [Kind, RegExp][] = [
  ['space', /\s+/y],
  ['comment', /\/\/[^\n]*/y],
  ['string', /"(?:[^"\\]|\\.)*"?/sy],
  ['number', /\d{4}-\d\d-\d\d(?:T[\d:.]+(?:Z|[+-]\d\d:\d\d))?|\d+(?:\.\d*|[a-zµ\d]*)|\.\d+/y],
  ['word', /[\p{L}_][\p{L}\d_]*/uy],
]

/** Whether a script assigns `v` itself, as those exported from InfluxDB do. */
export const assignsV = (script: string): boolean => /^[ \t]*(?:option[ \t]+)?v[ \t]*=(?![=~])/m.test(script)

/** The tokens of a script. One that assigns `v` itself keeps its own range. */
export const fluxPatterns = (script: string): [Kind, RegExp][] =>
  assignsV(script) ? PATTERNS : [RANGE_VARIABLE, ...PATTERNS]

/** Text as a string literal. */
export const fluxString = (text: string): string =>
  `"${text.replace(/["\\]|\$(?=\{)/g, '\\$&').replaceAll('\n', '\\n')}"`

/** A regular expression between slashes. Flux would take `\x2e` for a dot in the pattern, which matches anything. */
export function fluxRegex(pattern: string): string {
  const escaped = pattern.replace(/\\x([\da-fA-F]{2})|\\.|\//gs, (part, digits) => {
    if (digits) return `\\x{${digits}}`
    return part === '/' ? '\\/' : part
  })
  return `/${escaped}/`
}
