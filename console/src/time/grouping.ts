/**
 * Finds the time buckets that a statement names. They are known before it runs, which `INTO` needs, and also where the
 * result does not show them. Only for a statement that names none does `result/days.ts` judge the result.
 */
import { durationMs } from '../flux/window-period'
import { isSignificant, type Token, unquote } from '../influxql/tokens'
import { MATH_FUNCTIONS } from '../influxql/words'
import type { Language } from '../language'
import { type Division, isKnownZone, MONDAY_OFFSET_MS } from './calendar'
import { DAY_MS } from './zone'

type Step = Omit<Division, 'timeZone'>

interface Call {
  /** In lower case. It is empty for brackets that follow no name. */
  name: string
  /** The tokens of each argument, without those in further brackets. */
  parts: Token[][]
  /** The keyword of the clause in which it stands. */
  clause: string
  /** The number of subqueries around it. */
  level: number
  /** Whether it stands in another call, or in a subquery. */
  isNested: boolean
}

const CLAUSES = ['SELECT', 'FROM', 'WHERE', 'GROUP', 'HAVING', 'ORDER']
/** The functions of Flux that make one row of many. */
const FLUX_AGGREGATES = 'count histogram integral max mean median min quantile reduce spread stddev sum'.split(' ')

const days = (count: number, offsetMs = 0): Step => ({ length: { ms: count * DAY_MS }, offsetMs })
const months = (count: number): Step => ({ length: { months: count }, offsetMs: 0 })

const SQL_UNITS = new Map<string, (count: number) => Step>([
  ['day', days],
  ['week', (count) => days(7 * count, MONDAY_OFFSET_MS)],
  ['month', months],
  ['quarter', (count) => months(3 * count)],
  ['year', (count) => months(12 * count)],
])
const SQL_FUNCTIONS = new Map([
  ['todate', days(1)],
  ['tostartofday', days(1)],
  ['tomonday', days(7, MONDAY_OFFSET_MS)],
  ['tostartofmonth', months(1)],
  ['toyyyymm', months(1)],
  ['tostartofquarter', months(3)],
  ['tostartofyear', months(12)],
])

export const hasWholeDays = ({ length }: Step): boolean => 'months' in length || length.ms % DAY_MS === 0

const textOf = (part: Token[] = []): string => part.map(unquote).join('')

const isSubquery = ({ parts }: Call): boolean => parts[0]?.[0]?.text.toUpperCase() === 'SELECT'

/** The calls of a statement, in the order in which they end. */
function callsIn(statement: Token[]): Call[] {
  const all = statement.filter(isSignificant)
  const calls: Call[] = []
  const open: Call[] = []
  let clause = ''

  for (const [index, token] of all.entries()) {
    if (token.kind === 'keyword' && CLAUSES.includes(token.text.toUpperCase())) clause = token.text.toUpperCase()

    const innermost = open.at(-1)
    if (token.text === '(') {
      const before = all[index - 1]?.text.toLowerCase() ?? ''
      const name = /^(?!select$)\w+$/.test(before) ? before : ''
      open.push({ name, parts: [[]], clause, level: open.filter(isSubquery).length, isNested: open.length > 0 })
    } else if (token.text === ')') {
      clause = innermost?.clause ?? clause
      calls.push(...open.splice(-1))
    } else if (token.text === ',') {
      innermost?.parts.push([])
    } else {
      innermost?.parts.at(-1)?.push(token)
    }
  }
  return calls
}

/** The calls that stand neither in another call nor in a subquery. */
export const outerCalls = (statement: Token[]): Call[] => callsIn(statement).filter(({ isNested }) => !isNested)

/** A duration of InfluxQL or Flux, with the offset of its time buckets. */
function durationStep(length: string, offset = ''): Step | undefined {
  const offsetMs = offset ? (offset.startsWith('-') ? -1 : 1) * durationMs(offset.replace(/^-/, '')) : 0
  if (offsetMs % 1000 !== 0) return undefined

  const [, count, unit] = /^([1-9]\d{0,2})(mo|y)$/.exec(length) ?? []
  if (count) return { ...months(Number(count) * (unit === 'y' ? 12 : 1)), offsetMs }

  const ms = durationMs(length)
  return ms > 0 ? { length: { ms }, offsetMs } : undefined
}

const lengthOf = (part: Token[] | undefined, interval: string): string =>
  /^(\$(__)?interval|v\.windowPeriod)$/.test(textOf(part)) ? interval : textOf(part)

/** The zone of an InfluxQL statement. The `tz()` of a subquery counts too. */
export function influxqlZone(statement: Token[]): string {
  const clauses = callsIn(statement).filter(({ name }) => name === 'tz')
  return textOf(clauses.at(-1)?.parts[0]) || 'UTC'
}

function influxqlDivisions(statement: Token[], interval: string): Division[] {
  const calls = callsIn(statement)
  const timeZone = influxqlZone(statement)
  const aggregates = calls.filter(({ name, clause }) => clause === 'SELECT' && name && !MATH_FUNCTIONS.includes(name))

  return calls
    .filter(({ name, level }) => name === 'time' && aggregates.every((aggregate) => aggregate.level >= level))
    .flatMap(({ parts: [length, offset] }) => durationStep(lengthOf(length, interval), textOf(offset)) ?? [])
    .map((step) => ({ ...step, timeZone }))
}

const fluxArgument = (call: Call | undefined, name: string): Token[] | undefined =>
  call?.parts.find(([first]) => first?.text === name)?.slice(2)

function fluxZone(calls: Call[]): string {
  const fixed = calls.find(({ name }) => name === 'fixed')
  const location = calls.find(({ name }) => name === 'location')
  if (!fixed) return textOf(fluxArgument(location, 'name')) || 'UTC'

  // The names of these zones have the opposite sign. An offset that is no whole number of hours gives an unknown zone.
  const offset = textOf(fluxArgument(fixed, 'offset'))
  return `Etc/GMT${offset.startsWith('-') ? '+' : '-'}${offset.replace(/^-|h$/g, '')}`
}

function fluxDivisions(statement: Token[], interval: string): Division[] {
  const calls = callsIn(statement)
  const timeZone = fluxZone(calls)

  // Unlike `aggregateWindow`, `window` needs an aggregate after it.
  const outer = calls.filter(({ isNested }) => !isNested)
  const aggregateCount = outer.filter(({ name }) => FLUX_AGGREGATES.includes(name)).length
  if (aggregateCount > outer.filter(({ name }) => name === 'window').length) return []

  return calls
    .filter(({ name }) => name === 'aggregatewindow' || name === 'window')
    .flatMap((call) => {
      const step = durationStep(lengthOf(fluxArgument(call, 'every'), interval), textOf(fluxArgument(call, 'offset')))
      return step ? { ...step, timeZone } : []
    })
}

function sqlStep({ name, parts: [first, second] }: Call, interval: string): Step | undefined {
  if (name === 'date_trunc' || name === 'datetrunc') return SQL_UNITS.get(textOf(first).toLowerCase())?.(1)
  // The odd modes begin a week on Monday, and the others on Sunday.
  if (name === 'tostartofweek') return days(7, MONDAY_OFFSET_MS - (Number(textOf(second)) % 2 === 1 ? 0 : DAY_MS))
  if (name !== 'tostartofinterval') return SQL_FUNCTIONS.get(name)
  if (second?.[0]?.kind === 'variable') return durationStep(interval)

  const [, count, unit = ''] = /^interval([1-9]\d{0,2}) ?([a-z]+?)s?$/.exec(textOf(second).toLowerCase()) ?? []
  return unit === 'hour' ? durationStep(`${count}h`) : SQL_UNITS.get(unit)?.(Number(count))
}

function sqlDivisions(statement: Token[], interval: string): Division[] {
  if (!statement.some(({ text }) => text.toUpperCase() === 'GROUP')) return []

  return outerCalls(statement)
    .filter(({ clause }) => clause === 'SELECT' || clause === 'GROUP')
    .filter(({ parts }) => parts.some((part) => /^(\w+\.)?time$/.test(textOf(part))))
    .flatMap((call) => {
      const step = sqlStep(call, interval)
      const zone = call.parts.slice(1).find((part) => part.length === 1 && part[0]?.kind === 'string')
      return step ? { ...step, timeZone: textOf(zone) || 'UTC' } : []
    })
}

/**
 * The time buckets of a statement's rows. Those which it aggregates further do not count, because a total over the range
 * must not begin earlier. `interval` is what the variable for their length stands for.
 */
export function namedDivisions(statement: Token[], language: Language, interval: string): Division[] {
  const find = { influxql: influxqlDivisions, sql: sqlDivisions, flux: fluxDivisions }[language]
  // The node itself says what is wrong with an unknown zone.
  return find(statement, interval).filter(({ timeZone }) => isKnownZone(timeZone))
}
