/**
 * Finds the time buckets that a statement names. They are known before it runs, which `INTO` needs, and so does Flux,
 * whose result does not show that the range has cut a window. Those of SQL and of subqueries are found in the result.
 */
import { durationMs } from '../flux/window-period'
import { isSignificant, type Token, unquote } from '../influxql/tokens'
import type { Language } from '../language'
import { type Division, isKnownZone } from './calendar'
import { DAY_MS } from './zone'

interface Call {
  /** In lower case. */
  name: string
  /** The text of each argument. */
  parts: string[]
}

/** The functions of Flux that make one row of many. */
const FLUX_AGGREGATES = 'count histogram integral max mean median min quantile reduce spread stddev sum'.split(' ')

/** The calls that stand neither in another call nor in a subquery. */
export function outerCalls(statement: Token[]): Call[] {
  const all = statement.filter(isSignificant)
  const calls: Call[] = []
  let depth = 0

  for (const [index, token] of all.entries()) {
    if (token.text === ')') depth--
    const parts = calls.at(-1)?.parts
    if (depth === 0 && token.text === '(') calls.push({ name: all[index - 1]?.text.toLowerCase() ?? '', parts: [''] })
    else if (depth === 1 && token.text === ',') parts?.push('')
    else if (depth > 0) parts?.push(parts.pop() + unquote(token))
    if (token.text === '(') depth++
  }
  return calls
}

const fluxArgument = (call: Call | undefined, name: string): string =>
  call?.parts.find((part) => part.startsWith(`${name}:`))?.slice(name.length + 1) ?? ''

/** The zone of `tz()` or of Flux's `location`. The node itself says what is wrong with an unknown one. */
export function statementZone(statement: Token[]): string {
  const calls = new Map(outerCalls(statement).map((call) => [call.name, call]))

  // The names of these zones have the opposite sign.
  const offset = fluxArgument(calls.get('fixed'), 'offset')
  if (offset) return `Etc/GMT${offset.startsWith('-') ? '+' : '-'}${offset.replace(/^-|h$/g, '')}`

  const named = calls.get('tz')?.parts[0] ?? fluxArgument(calls.get('location'), 'name')
  return named || 'UTC'
}

/** Windows that a script aggregates further do not count, because a total over the range must not begin earlier. */
function fluxWindows(calls: Call[]): string[][] {
  // Unlike `aggregateWindow`, `window` needs an aggregate after it.
  const aggregateCount = calls.filter(({ name }) => FLUX_AGGREGATES.includes(name)).length
  if (aggregateCount > calls.filter(({ name }) => name === 'window').length) return []

  return calls
    .filter(({ name }) => name === 'aggregatewindow' || name === 'window')
    .map((call) => [fluxArgument(call, 'every'), fluxArgument(call, 'offset')])
}

function parseDivision(length: string, offset: string, timeZone: string): Division | undefined {
  const offsetMs = offset ? (offset.startsWith('-') ? -1 : 1) * durationMs(offset.replace(/^-/, '')) : 0
  if (offsetMs % 1000 !== 0 || !isKnownZone(timeZone)) return undefined

  const [, count, unit] = /^([1-9]\d{0,2})(mo|y)$/.exec(length) ?? []
  if (count) return { length: { months: Number(count) * (unit === 'y' ? 12 : 1) }, offsetMs, timeZone }

  const ms = durationMs(length)
  return ms > 0 ? { length: { ms }, offsetMs, timeZone } : undefined
}

/** The time buckets of a statement's rows. `interval` is what the variable for their length stands for. */
export function namedDivisions(statement: Token[], language: Language, interval: string): Division[] {
  const calls = outerCalls(statement)
  const groups = language === 'influxql' ? calls.filter(({ name }) => name === 'time').map(({ parts }) => parts) : []

  return (language === 'flux' ? fluxWindows(calls) : groups).flatMap(([length = '', offset = '']) => {
    const isVariable = /^(\$(__)?interval|v\.windowPeriod)$/.test(length)
    return parseDivision(isVariable ? interval : length, offset, statementZone(statement)) ?? []
  })
}

export const hasWholeDays = ({ length }: Division): boolean => 'months' in length || length.ms % DAY_MS === 0
