/** Days, weeks and months in a zone of the time zone database. A day has 23 to 25 hours. */
import { candidateTimes, DAY_MS } from './zone'

/** How time is divided. Lengths and offsets count on the zone's clocks. */
export interface Division {
  length: { ms: number } | { months: number }
  offsetMs: number
  timeZone: string
}

/** 1970 began on a Thursday. */
export const MONDAY_OFFSET_MS = 4 * DAY_MS

const formats = new Map<string, Intl.DateTimeFormat>()

function formatOf(timeZone: string): Intl.DateTimeFormat {
  const date = { year: 'numeric', month: 'numeric', day: 'numeric' } as const
  const clock = { hour: 'numeric', minute: 'numeric', second: 'numeric', hourCycle: 'h23' } as const
  const format = formats.get(timeZone) ?? new Intl.DateTimeFormat('en', { timeZone, ...date, ...clock })

  formats.set(timeZone, format)
  return format
}

export function isKnownZone(timeZone: string): boolean {
  try {
    formatOf(timeZone)
    return true
  } catch {
    return false
  }
}

/** What the zone's clocks show, to the second, as the time at which a clock in UTC shows the same. */
export function clockAt(time: number, timeZone: string): number {
  const parts = formatOf(timeZone).formatToParts(time)
  const part = (type: string): number => Number(parts.find((part) => part.type === type)?.value)
  return Date.UTC(part('year'), part('month') - 1, part('day'), part('hour'), part('minute'), part('second'))
}

/** The first time at which the zone's clocks have reached `clock`. Some zones skip or repeat midnight. */
export function timeAt(clock: number, timeZone: string): number {
  const candidates = candidateTimes(clock, (time) => clockAt(time, timeZone))
  return Math.min(...candidates.filter((time) => clockAt(time, timeZone) >= clock))
}

/** The start of the period that contains `time`, or of the one that is `shift` periods later. */
export function periodStart(time: number, { length, offsetMs, timeZone }: Division, shift = 0): number {
  const clock = clockAt(time, timeZone) - offsetMs
  const startOf = (value: number, size: number): number => (Math.floor(value / size) + shift) * size
  if ('ms' in length) return timeAt(startOf(clock, length.ms) + offsetMs, timeZone)

  const date = new Date(clock)
  const months = 12 * (date.getUTCFullYear() - 1970) + date.getUTCMonth()
  return timeAt(Date.UTC(1970, startOf(months, length.months)) + offsetMs, timeZone)
}

const DAYS = { length: { ms: DAY_MS }, offsetMs: 0 }
const MONTHS = { length: { months: 1 }, offsetMs: 0 }

/** The ranges that follow the calendar, by their names in an address. */
export const PERIODS = {
  today: { label: 'Today', ...DAYS, shift: 0 },
  yesterday: { label: 'Yesterday', ...DAYS, shift: -1 },
  'this-week': { label: 'This week', length: { ms: 7 * DAY_MS }, offsetMs: MONDAY_OFFSET_MS, shift: 0 },
  'this-month': { label: 'This month', ...MONTHS, shift: 0 },
  'last-month': { label: 'Last month', ...MONTHS, shift: -1 },
  'this-year': { label: 'This year', length: { months: 12 }, offsetMs: 0, shift: 0 },
}

export type Period = keyof typeof PERIODS

export const isPeriod = (name: string): name is Period => Object.keys(PERIODS).includes(name)

export function periodBounds(period: Period, timeZone: string, now: number): { from: number; to: number } {
  const { length, offsetMs, shift } = PERIODS[period]
  const division = { length, offsetMs, timeZone }
  return { from: periodStart(now, division, shift), to: periodStart(now, division, shift + 1) }
}
