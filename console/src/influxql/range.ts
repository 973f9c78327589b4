import { windowPeriodMs } from '../flux/window-period'
import type { Language } from '../language'
import { tokens } from './tokens'

/** The times that `$time` stands for: a duration until now, or two times in milliseconds since 1970. */
export type Range = { last: string } | { from: number; to: number }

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

/** The length of a range in seconds; `undefined` for all times. */
export function secondsOf(range: Range): number | undefined {
  if ('from' in range) return (range.to - range.from) / 1000
  const [, count, unit] = /^(\d+)([smhdw])$/.exec(range.last) ?? []
  return count && unit ? Number(count) * UNIT_SECONDS[unit]! : undefined
}

function conditionOf(range: Range): string {
  if ('from' in range) return `time >= ${Math.floor(range.from)}ms AND time < ${Math.ceil(range.to)}ms`
  return secondsOf(range) === undefined ? `time >= ${BEGINNING}` : `time >= now() - ${range.last} AND time <= now()`
}

export function intervalOf(range: Range): string {
  const seconds = secondsOf(range)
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
  if ('from' in range) return range
  const seconds = secondsOf(range)
  return seconds === undefined ? undefined : { from: now - 1000 * seconds, to: now }
}

function sqlInterval(interval: string): string {
  if (interval.endsWith('ms')) return `INTERVAL ${Number.parseInt(interval, 10)} MILLISECOND`
  return `INTERVAL ${secondsOf({ last: interval })} SECOND`
}

function sqlConditionOf(range: Range): string {
  const time = (ms: number) => `fromUnixTimestamp64Milli(${ms})`
  if ('from' in range) return `(time >= ${time(Math.floor(range.from))} AND time < ${time(Math.ceil(range.to))})`
  const seconds = secondsOf(range)
  return seconds === undefined ? 'true' : `(time >= now() - INTERVAL ${seconds} SECOND AND time <= now64(9))`
}

/** What Flux's variables stand for. As in Grafana, the start is a time, so that a script can compute with it. */
function fluxValuesOf(script: string, range: Range): Record<string, string> {
  const time = (ms: number): string => new Date(Math.max(ms, -TIME_LIMIT_MS)).toISOString()
  const now = Date.now()
  const bounds = rangeBounds(range, now)
  return {
    'v.timeRangeStart': time(Math.floor(bounds?.from ?? -TIME_LIMIT_MS)),
    'v.timeRangeStop': bounds && 'last' in range ? 'now()' : time(Math.ceil(bounds?.to ?? TIME_LIMIT_MS)),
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

export const usesVariable = (text: string, variable: '$time' | '$interval', language?: Language): boolean =>
  tokens(text, language).some((token) => VARIABLES.get(token.text) === variable)

export const usesRange = (text: string, language?: Language) =>
  tokens(text, language).some((token) => VARIABLES.has(token.text))

/** The texts of the tokens, with the range in place of `$time` and `$interval`. */
export function tokensWithRange(text: string, range: Range, language?: Language): string[] {
  const interval = intervalOf(range)
  const values: Record<string, string> =
    language === 'flux'
      ? fluxValuesOf(text, range)
      : language === 'sql'
        ? { $time: sqlConditionOf(range), $interval: sqlInterval(interval) }
        : { $time: conditionOf(range), $interval: interval }
  return tokens(text, language).map(
    (token) =>
      (token.kind === 'variable' && (values[token.text] ?? values[VARIABLES.get(token.text) ?? ''])) || token.text,
  )
}

export const withRange = (text: string, range: Range, language?: Language): string =>
  tokensWithRange(text, range, language).join('')

/** A range as text for addresses: `6h`, or `1700000000000-1700003600000`. */
export const rangeText = (range: Range) => ('from' in range ? `${range.from}-${range.to}` : range.last)

export function rangeOf(text: string): Range | undefined {
  const [, from, to] = /^(-?\d+)-(-?\d+)$/.exec(text) ?? []
  const isValid = -TIME_LIMIT_MS <= Number(from) && Number(from) < Number(to) && Number(to) <= TIME_LIMIT_MS
  if (isValid) return { from: Number(from), to: Number(to) }
  return /^(all|\d+[smhdw])$/.test(text) ? { last: text } : undefined
}
