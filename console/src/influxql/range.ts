import { windowPeriodMs } from '../flux/window-period'
import type { Language } from '../language'
import { isPeriod, type Period, periodBounds, periodStart } from '../time/calendar'
import { divisionsOf } from '../time/grouping'
import { zone, zoneName } from '../time/zone'
import { type Token, tokens } from './tokens'

/** The times that `$time` stands for: a duration until now, a period of the calendar, or two times in milliseconds since 1970. */
export type Range = PlainRange | CalendarRange

interface CalendarRange {
  period: Period
  timeZone: string
  /** Whether to leave out the part that lies in the future. */
  endsNow?: boolean
}

type PlainRange = { last: string } | { from: number; to: number }

export const UNIT_SECONDS: Record<string, number> = { s: 1, m: 60, h: 3600, d: 86_400, w: 604_800 }
/** No point lies further from 1970 than this. */
export const TIME_LIMIT_MS = 9_223_372_036_854
export const ALL_TIMES = { from: -TIME_LIMIT_MS, to: TIME_LIMIT_MS }
/** Lengths of `$interval` below one second, in milliseconds. */
const SHORT_STEPS_MS = [1, 2, 5, 10, 20, 50, 100, 200, 500]
/** Lengths that buckets of `$interval` have, in seconds. */
const STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200, 86_400, 604_800]
/** About as many as a chart can show. */
const BUCKETS = 300
/** The earliest time there is. It makes a statement over all times say so. */
const BEGINNING = '-9223372036854775806'

const plain = (range: Range, now: number): PlainRange =>
  'period' in range ? periodBounds(range.period, range.timeZone, now) : range

/** The length of a range in seconds; `undefined` for all times. */
export function secondsOf(range: PlainRange): number | undefined {
  if ('from' in range) return (range.to - range.from) / 1000
  const [, count, unit] = /^(\d+)([smhdw])$/.exec(range.last) ?? []
  return count && unit ? Number(count) * UNIT_SECONDS[unit]! : undefined
}

function conditionOf(range: PlainRange, start: number | undefined): string {
  if (start !== undefined) return `time >= ${start}ms AND time <= now()`
  if ('from' in range) return `time >= ${Math.floor(range.from)}ms AND time < ${Math.ceil(range.to)}ms`
  return secondsOf(range) === undefined ? `time >= ${BEGINNING}` : `time >= now() - ${range.last} AND time <= now()`
}

export function intervalOf(range: Range): string {
  const seconds = secondsOf(plain(range, Date.now()))
  if (seconds === undefined) return '1d'
  const shortStep = SHORT_STEPS_MS.find((step) => step >= (1000 * seconds) / BUCKETS)
  if (shortStep) return `${shortStep}ms`
  return durationText(1000 * (STEPS.find((step) => step >= seconds / BUCKETS) ?? STEPS.at(-1)!))
}

/** A duration in the largest unit that is exact. */
function durationText(ms: number): string {
  const [unit, seconds] =
    Object.entries(UNIT_SECONDS)
      .filter(([, seconds]) => ms % (1000 * seconds) === 0)
      .at(-1) ?? []
  return seconds ? `${ms / (1000 * seconds)}${unit}` : `${ms}ms`
}

/** The start and the end of a range; `undefined` for all time. */
export function rangeBounds(range: Range, now: number): { from: number; to: number } | undefined {
  if ('period' in range) return periodBounds(range.period, range.timeZone, now)
  if ('from' in range) return range
  const seconds = secondsOf(range)
  return seconds === undefined ? undefined : { from: now - 1000 * seconds, to: now }
}

function sqlInterval(interval: string): string {
  if (interval.endsWith('ms')) return `INTERVAL ${Number.parseInt(interval, 10)} MILLISECOND`
  return `INTERVAL ${secondsOf({ last: interval })} SECOND`
}

function sqlConditionOf(range: PlainRange, start: number | undefined): string {
  const time = (ms: number) => `fromUnixTimestamp64Milli(${ms})`
  if (start !== undefined) return `(time >= ${time(start)} AND time <= now64(9))`
  if ('from' in range) return `(time >= ${time(Math.floor(range.from))} AND time < ${time(Math.ceil(range.to))})`
  const seconds = secondsOf(range)
  return seconds === undefined ? 'true' : `(time >= now() - INTERVAL ${seconds} SECOND AND time <= now64(9))`
}

/** What Flux's variables stand for. As in Grafana, the start is a time, so that a script can compute with it. */
function fluxValuesOf(script: string, range: PlainRange, start: number | undefined): Record<string, string> {
  const time = (ms: number): string => new Date(Math.max(ms, -TIME_LIMIT_MS)).toISOString()
  const now = Date.now()
  const bounds = rangeBounds(range, now)
  return {
    'v.timeRangeStart': time(Math.floor(start ?? bounds?.from ?? -TIME_LIMIT_MS)),
    'v.timeRangeStop':
      start !== undefined || (bounds && 'last' in range) ? 'now()' : time(Math.ceil(bounds?.to ?? TIME_LIMIT_MS)),
    'v.windowPeriod': durationText(windowPeriodMs(script, bounds ?? ALL_TIMES, now)),
  }
}

/** The variable that a token stands for. Grafana's names work too, so that its queries can be pasted. */
const VARIABLES = new Map([
  ['$time', '$time'],
  ['$timeFilter', '$time'],
  ['$interval', '$interval'],
  ['$__interval', '$interval'],
  ['v.timeRangeStart', '$time'],
  ['v.timeRangeStop', '$time'],
  ['v.windowPeriod', '$interval'],
])

export const isRangeVariable = (name: string): boolean => VARIABLES.has(name)

export const usesVariable = (text: string, variable: '$time' | '$interval', language?: Language): boolean =>
  tokens(text, language).some((token) => VARIABLES.get(token.text) === variable)

export const usesRange = (text: string, language?: Language) =>
  tokens(text, language).some((token) => VARIABLES.has(token.text))

/** All tokens of a text, statement by statement. */
function statementTokens(text: string, language: Language): Token[][] {
  const found: Token[][] = [[]]
  for (const token of tokens(text, language)) {
    found.at(-1)?.push(token)
    if (token.text === ';') found.push([])
  }
  return found
}

/** The start of a period of the calendar that is read only until now. */
export function startUntilNow(range: Range, now: number): number | undefined {
  const bounds = 'period' in range && range.endsNow ? rangeBounds(range, now) : undefined
  return bounds && bounds.to > now ? bounds.from : undefined
}

/** A period of the calendar follows the zone of a statement's days, which it would otherwise cut. */
function inZoneOf(statement: Token[], range: Range, language: Language): Range {
  if (!('period' in range)) return range

  const [division] = divisionsOf(statement, language, intervalOf(range))
  return division ? { ...range, timeZone: division.timeZone } : range
}

/** Where a range until now must begin so that the statement's first day, week or month is whole, if it has those. */
function wholeStart(statement: Token[], range: Range, language: Language, now: number): number | undefined {
  const from = 'last' in range ? rangeBounds(range, now)?.from : undefined
  if (from === undefined || from < -TIME_LIMIT_MS) return undefined

  const starts = divisionsOf(statement, language, intervalOf(range)).map((division) => periodStart(from, division))
  return starts.length > 0 ? Math.max(Math.min(...starts), -TIME_LIMIT_MS) : undefined
}

/** The start of the day, week or month that is still running, if the text groups by those and the range reaches it. */
export function runningSince(text: string, range: Range, language: Language, now: number): number | undefined {
  if ((rangeBounds(range, now)?.to ?? now) < now) return undefined

  const divisions = divisionsOf(tokens(text, language), language, intervalOf(range))
  if (divisions.length === 0) return undefined

  // By default, Flux gives a window the time of its end, so the point at the very start belongs to the period before.
  const isTimedByEnd = language === 'flux' && !/timeSrc\s*:\s*"_start"/.test(text)
  return Math.min(...divisions.map((division) => periodStart(now, division))) + Number(isTimedByEnd)
}

/** The texts of the tokens, with the range in place of `$time` and `$interval`. */
export function tokensWithRange(text: string, range: Range, language: Language = 'influxql'): string[] {
  const now = Date.now()
  const interval = intervalOf(range)
  const valuesFrom = (times: PlainRange, start: number | undefined): Record<string, string> => {
    if (language === 'flux') return fluxValuesOf(text, times, start)
    if (language === 'sql') return { $time: sqlConditionOf(times, start), $interval: sqlInterval(interval) }
    return { $time: conditionOf(times, start), $interval: interval }
  }

  return statementTokens(text, language).flatMap((statement) => {
    const ownRange = inZoneOf(statement, range, language)
    const start = startUntilNow(ownRange, now) ?? wholeStart(statement, range, language, now)
    const values = valuesFrom(plain(ownRange, now), start)
    return statement.map(
      (token) =>
        (token.kind === 'variable' && (values[token.text] ?? values[VARIABLES.get(token.text) ?? ''])) || token.text,
    )
  })
}

export const withRange = (text: string, range: Range, language?: Language): string =>
  tokensWithRange(text, range, language).join('')

/** A range as text for addresses: `6h`, `today`, or `1700000000000-1700003600000`. */
export function rangeText(range: Range): string {
  if ('period' in range) return range.period
  return 'from' in range ? `${range.from}-${range.to}` : range.last
}

/** A period of the calendar is that of the chosen zone. */
export function rangeOf(text: string): Range | undefined {
  if (isPeriod(text)) return { period: text, timeZone: zoneName(zone.value) }

  const [, from, to] = /^(-?\d+)-(-?\d+)$/.exec(text) ?? []
  const isValid = -TIME_LIMIT_MS <= Number(from) && Number(from) < Number(to) && Number(to) <= TIME_LIMIT_MS
  if (isValid) return { from: Number(from), to: Number(to) }
  return /^(all|\d+[smhdw])$/.test(text) ? { last: text } : undefined
}
