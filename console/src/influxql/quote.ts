/** Names and values of users inside of statements. */

function quoted(text: string, quote: string): string {
  const escaped = text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n').replaceAll(quote, `\\${quote}`)
  return quote + escaped + quote
}

/** The name of a database, measurement, tag or field. */
export const identifier = (name: string) => quoted(name, '"')

/** The value of a tag, or any other string. */
export const literal = (text: string) => quoted(text, "'")

/** A regular expression that finds exactly this text. */
export const regex = (text: string) => text.replace(/[\\^$.|?*+()[\]{}/]/g, '\\$&').replaceAll('\n', '\\n')

/** InfluxQL reads `\\/` as a backslash and an escaped slash, so a backslash that is looked for needs another form. */
const IN_SLASHES: Record<string, string> = { '/': '\\/', '\\\\': '\\x5c' }

/** A regular expression between slashes. */
export const regexLiteral = (pattern: string) => `/${pattern.replace(/\\.|\//gs, (part) => IN_SLASHES[part] ?? part)}/`

/** A regular expression between slashes that finds a text anywhere, in any case. */
export const containing = (text: string) => regexLiteral(`(?i)${regex(text)}`)

/** A measurement with its policy, where one is given. */
export const source = (measurement: string, policy?: string) =>
  (policy ? `${identifier(policy)}.` : '') + identifier(measurement)
