/** Finds the days, weeks or months by which a statement groups its points. */
import { durationMs } from '../flux/window-period'
import { isSignificant, type Token, unquote } from '../influxql/tokens'
import type { Language } from '../language'
import { type Division, isKnownZone, MONDAY_OFFSET_MS } from './calendar'
import { DAY_MS } from './zone'

type Step = Omit<Division, 'timeZone'>

interface Call {
  /** In lower case. */
  name: string
  /** The tokens of each argument. */
  parts: Token[][]
  /** The keyword of the last clause that has begun before it, outside all brackets. */
  clause: string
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

const textOf = (part: Token[] = []): string => part.map(unquote).join('')

function callsIn(all: Token[]): Call[] {
  const calls: Call[] = []
  const open: Call[] = []
  let clause = ''

  for (const [index, token] of all.entries()) {
    const isNested = open.length > 0
    if (!isNested && token.kind === 'keyword' && CLAUSES.includes(token.text.toUpperCase()))
      clause = token.text.toUpperCase()

    if (token.text === '(') open.push({ name: all[index - 1]?.text.toLowerCase() ?? '', parts: [[]], clause, isNested })
    else if (token.text === ')') calls.push(...open.splice(-1))
    else if (token.text === ',') open.at(-1)?.parts.push([])
    else open.at(-1)?.parts.at(-1)?.push(token)
  }
  return calls
}

/** A duration of InfluxQL or Flux, unless it is no whole number of days. */
function durationStep(length: string, offset: string): Step | undefined {
  const sign = offset.startsWith('-') ? -1 : 1
  const offsetMs = offset ? sign * durationMs(offset.replace(/^-/, '')) : 0
  if (offsetMs % 1000 !== 0) return undefined

  const [, count, unit] = /^([1-9]\d{0,2})(mo|y)$/.exec(length) ?? []
  if (count) return { ...months(Number(count) * (unit === 'y' ? 12 : 1)), offsetMs }

  const dayCount = durationMs(length) / DAY_MS
  return Number.isInteger(dayCount) && dayCount > 0 ? days(dayCount, offsetMs) : undefined
}

function influxqlDivisions(calls: Call[], interval: string): (Division | undefined)[] {
  const timeZone = textOf(calls.filter(({ name }) => name === 'tz').at(-1)?.parts[0]) || 'UTC'

  const hasOuterFunction = calls.some(({ name, clause }) => clause === 'SELECT' && /^(?!select$)\w+$/.test(name))

  return calls
    .filter(({ name, isNested }) => name === 'time' && !(isNested && hasOuterFunction))
    .map(({ parts: [length, offset] }) => {
      const step = durationStep(length?.[0]?.kind === 'variable' ? interval : textOf(length), textOf(offset))
      return step && { ...step, timeZone }
    })
}

/** The names of these zones have the opposite sign. An offset that is no whole number of hours gives an unknown zone. */
const fixedZone = (offset: string): string =>
  `Etc/GMT${offset.startsWith('-') ? '+' : '-'}${offset.replace(/^-|h$/g, '')}`

function fluxDivisions(calls: Call[]): (Division | undefined)[] {
  const argument = (call: Call | undefined, name: string): string =>
    textOf(call?.parts.find(([first]) => first?.text === name)?.slice(2))
  const location = calls.find(({ name }) => name === 'location')
  const fixed = calls.find(({ name }) => name === 'fixed')
  const timeZone = fixed ? fixedZone(argument(fixed, 'offset')) : argument(location, 'name') || 'UTC'

  // Unlike `aggregateWindow`, `window` needs an aggregate after it.
  const outer = calls.filter(({ isNested }) => !isNested)
  const aggregateCount = outer.filter(({ name }) => FLUX_AGGREGATES.includes(name)).length
  if (aggregateCount > outer.filter(({ name }) => name === 'window').length) return []

  return calls
    .filter(({ name }) => name === 'aggregatewindow' || name === 'window')
    .map((call) => {
      const step = durationStep(argument(call, 'every'), argument(call, 'offset'))
      return step && { ...step, timeZone }
    })
}

function sqlStep({ name, parts: [first, second] }: Call, interval: string): Step | undefined {
  if (name === 'date_trunc' || name === 'datetrunc') return SQL_UNITS.get(textOf(first).toLowerCase())?.(1)
  // The odd modes begin a week on Monday, and the others on Sunday.
  if (name === 'tostartofweek') return days(7, MONDAY_OFFSET_MS - (Number(textOf(second)) % 2 === 1 ? 0 : DAY_MS))
  if (name !== 'tostartofinterval') return SQL_FUNCTIONS.get(name)
  if (second?.[0]?.kind === 'variable') return durationStep(interval, '')

  const [, count, unit = ''] = /^interval([1-9]\d{0,2}) ?([a-z]+?)s?$/.exec(textOf(second).toLowerCase()) ?? []
  return unit === 'hour' ? durationStep(`${count}h`, '') : SQL_UNITS.get(unit)?.(Number(count))
}

function sqlDivisions(calls: Call[], interval: string): (Division | undefined)[] {
  return calls
    .filter(({ clause, isNested }) => !isNested && (clause === 'SELECT' || clause === 'GROUP'))
    .filter(({ parts }) => parts.some((part) => /^(\w+\.)?time$/.test(textOf(part))))
    .map((call) => {
      const step = sqlStep(call, interval)
      const zone = call.parts.slice(1).find((part) => part.length === 1 && part[0]?.kind === 'string')
      return step && { ...step, timeZone: textOf(zone) || 'UTC' }
    })
}

/**
 * The divisions of a day or longer that give a statement's rows. Those which it aggregates further do not count, because a
 * total over the range must not begin earlier. `interval` is what `$interval` stands for.
 */
export function divisionsOf(statement: Token[], language: Language, interval: string): Division[] {
  const all = statement.filter(isSignificant)
  const calls = callsIn(all)
  if (language === 'sql' && !all.some(({ text }) => text.toUpperCase() === 'GROUP')) return []

  const find = { influxql: influxqlDivisions, sql: sqlDivisions, flux: fluxDivisions }[language]
  // The node itself says what is wrong with an unknown zone.
  return find(calls, interval)
    .filter((division) => division !== undefined)
    .filter(({ timeZone }) => isKnownZone(timeZone))
}
