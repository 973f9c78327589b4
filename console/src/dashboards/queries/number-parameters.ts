/**
 * Decides where a variable of an InfluxQL statement is a number. A variable's value is always a text, but InfluxQL finds
 * no points if it compares a numeric field with a string, or a tag with a number.
 */
import { isSignificant, type Token, tokens, unquote } from '../../influxql/tokens'
import { isParameter } from './parameters'
import type { Answer } from './request'

/** Whether a tag or field has numbers, by its name. */
export type NumericKeys = Map<string, boolean>

/** Whether a variable must be a number, or else the comparison on whose key that depends. */
type Usage = boolean | { key: string; isEquality: boolean }

/** Only such a value becomes part of the statement's text. */
const NUMBER = /^-?(\d+(\.\d+)?|\.\d+)$/
const NUMERIC_TYPE = /^(float|integer|unsigned)/i

const isKey = (token: Token | undefined): boolean => token?.kind === 'word' || token?.kind === 'name'
const isArithmetic = (token: Token | undefined): boolean => /^[-+*/%&|^]$/.test(token?.text ?? '')

/** The comparison on one side of a variable. `step` is -1 for its left side, and 1 for its right side. */
function comparisonAt(all: Token[], index: number, step: -1 | 1): Usage | undefined {
  let at = index + step
  let operator = ''
  for (; /^[=!<>~]$/.test(all[at]?.text ?? ''); at += step) operator += all[at]?.text
  if (!operator) return undefined

  // The tokens of a cast are the key, two colons and the type.
  const hasCast = all[at + step]?.text === ':'
  const start = hasCast && step < 0 ? at - 3 : at
  const operand = all[start]
  const cast = hasCast ? all[start + 3]?.text : undefined
  if (cast && cast.toLowerCase() !== 'field') return NUMERIC_TYPE.test(cast)

  if (!operand) return false
  if (isKey(operand)) return { key: unquote(operand), isEquality: !/^(=?[<>]|[<>]=)$/.test(operator) }
  return operand.kind === 'number' || operand.text === ')' || operand.text === '('
}

function usageAt(all: Token[], index: number): Usage {
  const sides = [-1, 1].filter((step) => isArithmetic(all[index + step]))
  // A plus also joins two strings.
  if (sides.length > 0) return sides.every((step) => all[index + 2 * step]?.kind !== 'string')

  // What is not compared is an argument or a limit.
  return comparisonAt(all, index, -1) ?? comparisonAt(all, index, 1) ?? true
}

/** Leaves out the brackets around a single token, unless they are those of a call. */
function withoutLoneBrackets(all: Token[]): Token[] {
  const kept: Token[] = []
  for (const token of all) {
    const isLone = token.text === ')' && kept.at(-2)?.text === '(' && !isKey(kept.at(-3))
    if (isLone) kept.splice(-2, 1)
    else kept.push(token)
  }
  return kept
}

/** The places of the variables whose values look like numbers. */
function candidatesIn(statement: string, values: Map<string, string>): { token: Token; value: string; usage: Usage }[] {
  const all = withoutLoneBrackets(tokens(statement).filter(isSignificant))

  return all.flatMap((token, index) => {
    const value = isParameter(token) ? values.get(token.text.slice(1)) : undefined
    return value !== undefined && NUMBER.test(value) ? [{ token, value, usage: usageAt(all, index) }] : []
  })
}

/** The measurements behind each `FROM`, as the statement spells them. */
function sourcesIn(statement: string): string[] {
  const sources: string[] = []
  let isInList = false

  for (const token of tokens(statement).filter(isSignificant)) {
    const isFrom = token.kind === 'keyword' && token.text.toUpperCase() === 'FROM'
    if (isFrom || (isInList && token.text === ',')) {
      sources.push('')
      isInList = true
    } else if (isInList && (isKey(token) || token.kind === 'regex' || token.text === '.')) {
      sources[sources.length - 1] += token.text
    } else {
      isInList = false
    }
  }
  return [...new Set(sources.filter(Boolean))]
}

/** The statements that list the fields and the tags of the statement's measurements, if a variable depends on those. */
export function keysQuery(statement: string, values: Map<string, string>): string | undefined {
  const needsKeys = candidatesIn(statement, values).some(({ usage }) => typeof usage !== 'boolean')
  const sources = needsKeys ? sourcesIn(statement).join(', ') : ''

  return sources ? `SHOW FIELD KEYS FROM ${sources}; SHOW TAG KEYS FROM ${sources}` : undefined
}

/** Reads the answer to `keysQuery`. A key that has strings in any of the measurements does not count as numeric. */
export function numericKeysIn({ results }: Answer): NumericKeys {
  const keys: NumericKeys = new Map()
  for (const { table } of results) {
    for (const [key, type = 'tag'] of [...table.series()].flatMap(({ rows }) => rows)) {
      keys.set(String(key), NUMERIC_TYPE.test(String(type)) && keys.get(String(key)) !== false)
    }
  }
  return keys
}

/** An unknown key may be a subquery's column, or a tag that no point has yet. Only numbers are compared by their order. */
const isNumber = (usage: Usage, keys: NumericKeys): boolean =>
  typeof usage === 'boolean' ? usage : (keys.get(usage.key) ?? !usage.isEquality)

/** The statement with numbers in place of the variables that stand for some. The others remain parameters. */
export function withNumbers(statement: string, values: Map<string, string>, keys: NumericKeys): string {
  return candidatesIn(statement, values)
    .filter(({ usage }) => isNumber(usage, keys))
    .reduceRight((text, { token, value }) => {
      const before = text.slice(0, token.from)
      // The number must not join the word before it, and two minus signs would begin a comment.
      const gap = /[\w.-]$/.test(before) ? ' ' : ''
      return before + gap + value + text.slice(token.to)
    }, statement)
}
