import { durationMs, windowPeriodMs } from '../flux/window-period'
import type { Language } from '../language'
import { type Division, isPeriod, type Period, periodBounds, periodStart } from '../time/calendar'
import { hasWholeDays, namedDivisions } from '../time/grouping'
import { DAY_MS, zone, zoneName } from '../time/zone'
import { isSignificant, type Token, tokens } from './tokens'

/** The times that `$time` stands for: a duration until now, a period of the calendar, or two times in milliseconds since 1970. */
export type Range = (PlainRange | CalendarRange) & {
  /** The days, weeks or months that the result of each statement has shown. */
  resultDivisions?: (Division | undefined)[]
}

/** The time buckets that the rows of a query stand for. */
export interface TimeBuckets {
  /** Their usual length. A change of the clocks, or a short month, makes some of them differ. */
  lengthMs: number
  /** Whether a row has the time of its bucket's end, and not that of its start. */
  isTimedByEnd: boolean
  /** If they are days, weeks or months: the earliest time that a row of the range's last one can have. */
  lastSince?: number
  /** The same time, if that last one is still running. */
  runningSince?: number
}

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
const MONTH_MS = 31 * DAY_MS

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

/** By default, Flux gives a window the time of its end. The builder's scripts choose the start, as the other languages do. */
const isTimedByStart = (script: string): boolean => /timeSrc\s*:\s*"_start"/.test(script)

/** What the variable for the interval stands for. The builder's sums must not change with their language. */
function intervalFor(text: string, range: Range, language: Language, now: number): string {
  if (language !== 'flux' || isTimedByStart(text)) return intervalOf(range)
  return durationText(windowPeriodMs(text, rangeBounds(range, now) ?? ALL_TIMES, now))
}

/** What Flux's variables for the range stand for. As in Grafana, the start is a time, so that a script can compute with it. */
function fluxValuesOf(range: PlainRange, start: number | undefined): Record<string, string> {
  const time = (ms: number): string => new Date(Math.max(ms, -TIME_LIMIT_MS)).toISOString()
  const now = Date.now()
  const bounds = rangeBounds(range, now)
  return {
    'v.timeRangeStart': time(Math.floor(start ?? bounds?.from ?? -TIME_LIMIT_MS)),
    'v.timeRangeStop':
      start !== undefined || (bounds && 'last' in range) ? 'now()' : time(Math.ceil(bounds?.to ?? TIME_LIMIT_MS)),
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

/** All tokens of a text, statement by statement. An empty statement, which has no result, joins the next one. */
export function statementTokens(text: string, language: Language): Token[][] {
  const found: Token[][] = [[]]
  for (const token of tokens(text, language)) {
    found.at(-1)?.push(token)
    if (token.text === ';' && found.at(-1)?.slice(0, -1).some(isSignificant)) found.push([])
  }
  return found
}

/** The start of a period of the calendar that is read only until now. */
export function startUntilNow(range: Range, now: number): number | undefined {
  const bounds = 'period' in range && range.endsNow ? rangeBounds(range, now) : undefined
  return bounds && bounds.to > now ? bounds.from : undefined
}

/** The time buckets that a statement names, or else those that its result has shown. */
function divisionsOf(
  statement: Token[],
  index: number,
  range: Range,
  language: Language,
  interval: string,
): Division[] {
  const named = namedDivisions(statement, language, interval)
  const shown = range.resultDivisions?.[index]
  return named.length === 0 && shown ? [shown] : named
}

/** A period of the calendar follows the zone of a statement's days, which it would otherwise cut. */
const inZoneOf = ([days]: Division[], range: Range): Range =>
  days && 'period' in range ? { ...range, timeZone: days.timeZone } : range

const nominalMs = ({ length }: Division): number => ('ms' in length ? length.ms : length.months * MONTH_MS)

/**
 * Whether a range grows so that a statement's days are whole. A period of the calendar never does. Fixed times do so
 * only for single days, and if they span a day, because most of the result would otherwise lie outside the chosen times.
 */
function grows(range: Range, days: Division[]): boolean {
  if (days.length === 0 || 'period' in range) return false
  return 'last' in range || (range.to - range.from >= DAY_MS && days.every((day) => nominalMs(day) === DAY_MS))
}

/** The times to read for a statement with these days. With a `start`, they end now. */
function wholeTimes(days: Division[], wanted: Range, now: number): { times: PlainRange; start?: number } {
  const range = inZoneOf(days, wanted)
  const bounds = grows(range, days) && rangeBounds(range, now)
  if (!bounds || bounds.from < -TIME_LIMIT_MS) return { times: plain(range, now), start: startUntilNow(range, now) }

  const from = Math.max(Math.min(...days.map((division) => periodStart(bounds.from, division))), -TIME_LIMIT_MS)
  const to = Math.min(Math.max(...days.map((division) => periodStart(bounds.to - 1, division, 1))), TIME_LIMIT_MS)
  return { times: { from, to }, start: 'last' in range ? from : undefined }
}

/** The time buckets of a text; `undefined` if it has none, or if their length is unknown. */
export function timeBuckets(text: string, range: Range, language: Language, now: number): TimeBuckets | undefined {
  const interval = intervalFor(text, range, language, now)
  const isTimedByEnd = language === 'flux' && !isTimedByStart(text)
  const all = statementTokens(text, language).flatMap((statement, index) =>
    divisionsOf(statement, index, range, language, interval),
  )

  const days = all.filter(hasWholeDays)
  if (days.length === 0) {
    const hasInterval = language === 'sql' && usesVariable(text, '$interval', language)
    const lengths = hasInterval ? [durationMs(interval)] : all.map(nominalMs)
    return lengths.length > 0 ? { lengthMs: Math.min(...lengths), isTimedByEnd } : undefined
  }

  const end = rangeBounds(inZoneOf(days, range), now)?.to ?? Number.POSITIVE_INFINITY
  const startAround = (time: number): number => Math.min(...days.map((division) => periodStart(time, division)))
  const lastStart = startAround('last' in range ? now : Math.min(end - 1, now))
  // If rows have the time of their end, the row at the very start belongs to the time bucket before.
  const lastSince = lastStart + Number(isTimedByEnd)
  return {
    lengthMs: Math.min(...days.map(nominalMs)),
    isTimedByEnd,
    lastSince,
    runningSince: lastStart === startAround(now) ? lastSince : undefined,
  }
}

/** The texts of the tokens, with the range in place of `$time` and `$interval`. */
export function tokensWithRange(text: string, range: Range, language: Language = 'influxql'): string[] {
  const now = Date.now()
  const interval = intervalFor(text, range, language, now)
  const valuesFrom = (times: PlainRange, start: number | undefined): Record<string, string> => {
    if (language === 'flux') return { ...fluxValuesOf(times, start), 'v.windowPeriod': interval }
    if (language === 'sql') return { $time: sqlConditionOf(times, start), $interval: sqlInterval(interval) }
    return { $time: conditionOf(times, start), $interval: interval }
  }

  return statementTokens(text, language).flatMap((statement, index) => {
    const days = divisionsOf(statement, index, range, language, interval).filter(hasWholeDays)
    const { times, start } = wholeTimes(days, range, now)
    const values = valuesFrom(times, start)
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
