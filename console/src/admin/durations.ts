/** Durations of retention policies, in milliseconds. As in InfluxQL, 0 means forever. */
import { counted } from '../format'
import { UNIT_SECONDS } from '../influxql/range'
import { DAY_MS, MINUTE_MS } from '../time/zone'

const HOUR_MS = 60 * MINUTE_MS
/** The node stores nanoseconds in a signed 64-bit integer. */
const MAX_DAYS = 106_751
const DISPLAY_UNITS = [
  ['day', DAY_MS],
  ['hour', HOUR_MS],
  ['minute', MINUTE_MS],
  ['second', 1000],
] as const

/** Adds up the parts of a duration such as `1w2d`, or `720h0m0.5s` as the node prints it. */
export function sumDuration(text: string): number {
  const parts = [...text.matchAll(/([\d.]+)([wdhms])/g)]
  return parts.reduce((sum, [, amount, unit = '']) => sum + Number(amount) * (1000 * (UNIT_SECONDS[unit] ?? 0)), 0)
}

/** Parses a duration that a user has typed. */
export function parseDuration(input: string): { ms: number } | { problem: string } {
  const text = input.trim()
  if (/^(inf|forever)$/i.test(text)) return { ms: 0 }
  if (!/^(\d+ ?[wdhms] ?)+$/.test(text)) {
    return { problem: 'Enter a duration such as 12h, 30d or 52w, or INF to keep points forever.' }
  }
  const ms = sumDuration(text.replaceAll(' ', ''))
  // The node would take 0 to mean forever.
  if (ms < HOUR_MS) return { problem: 'The duration must be at least 1h. The unit m means minutes.' }
  if (ms > MAX_DAYS * DAY_MS) return { problem: `The duration must be at most ${MAX_DAYS}d. INF keeps points forever.` }
  return { ms }
}

/** The amount of each unit, from days to seconds, without zeros. */
function split(ms: number): [number, string][] {
  let rest = ms
  return DISPLAY_UNITS.flatMap(([unit, unitMs]): [number, string][] => {
    const amount = Math.floor(rest / unitMs)
    rest -= amount * unitMs
    return amount ? [[amount, unit]] : []
  })
}

/** `30d`, `1d12h` or `INF`. */
export const durationLiteral = (ms: number): string =>
  split(ms)
    .map(([amount, unit]) => `${amount}${unit[0]}`)
    .join('') || 'INF'

/** `30 days`, `1 day 12 hours` or `forever`. It is not rounded, because it says when points are deleted. */
export const describeDuration = (ms: number): string =>
  split(ms)
    .map(([amount, unit]) => counted(amount, unit))
    .join(' ') || 'forever'

/** The shard duration that the node gives a new policy with a finite duration. */
export function defaultShardDuration(ms: number): number {
  if (ms > 180 * DAY_MS) return 7 * DAY_MS
  return ms >= 2 * DAY_MS ? DAY_MS : HOUR_MS
}
