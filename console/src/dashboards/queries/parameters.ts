/** Finds the dashboard's variables in InfluxQL and SQL, where they become parameters of the request. */
import { literal } from '../../influxql/quote'
import { isRangeVariable } from '../../influxql/range'
import { type Token, tokens } from '../../influxql/tokens'
import type { Language } from '../../language'

export const isParameter = ({ kind, text }: Token): boolean =>
  kind === 'variable' && text !== '$' && !isRangeVariable(text)

/** Whether all languages can refer to a variable of this name. */
export const isUsableName = (name: string): boolean =>
  /^[A-Za-z_]\w*$/.test(name) && !isRangeVariable(`$${name}`) && !isRangeVariable(`v.${name}`)

export const parameterNames = (statement: string, language?: Language): string[] =>
  tokens(statement, language)
    .filter(isParameter)
    .map(({ text }) => text.slice(1))

/** The names after a `$` in regular expressions, where Grafana would insert a variable's value. */
export const namesInPatterns = (statement: string, language?: Language): string[] =>
  tokens(statement, language)
    .filter(({ kind }) => kind === 'regex')
    .flatMap(({ text }) => [...text.matchAll(/\\\$|\$\{?(\w+)/g)].flatMap(([, name]) => name ?? []))

/** The names in strings such as `'$room'`, where Grafana would insert a value too. */
export const quotedNames = (statement: string, language?: Language): string[] =>
  tokens(statement, language).flatMap(({ text }) => /^'\$(\w+)'$/.exec(text)?.[1] ?? [])

function replaced(statement: string, language: Language | undefined, by: (name: string) => string | undefined): string {
  return tokens(statement, language)
    .map((token) => (isParameter(token) && by(token.text.slice(1))) || token.text)
    .join('')
}

export const withSqlPlaceholders = (statement: string): string =>
  replaced(statement, 'sql', (name) => `{${name}:String}`)

/** The statement with string literals in place of the variables, for the Query page, which has no variables. */
export function withStringLiterals(
  statement: string,
  language: Language | undefined,
  values: Map<string, string>,
): string {
  return replaced(statement, language, (name) => {
    const value = values.get(name)
    return value === undefined ? undefined : literal(value)
  })
}

export const withRenamedParameter = (statement: string, language: Language, from: string, to: string): string =>
  replaced(statement, language, (name) => (name === from ? `$${to}` : undefined))
