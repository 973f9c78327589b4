/** The time zone in which the page shows times and reads typed ones. */
import { readPreference, writePreference } from '../preferences'
import { Shared } from '../shared'

export type Zone = 'local' | 'utc'

export const MINUTE_MS = 60_000
export const DAY_MS = 86_400_000

const PREFERENCE = 'zone'

export const zone = new Shared<Zone>(readPreference(PREFERENCE) === 'utc' ? 'utc' : 'local')

export function setZone(value: Zone): void {
  writePreference(PREFERENCE, value)
  zone.value = value
}

/** The zone's name in the time zone database, such as `Europe/Oslo`. */
export const zoneName = (zone: Zone): string =>
  zone === 'utc' ? 'UTC' : new Intl.DateTimeFormat().resolvedOptions().timeZone

/** How far the zone is ahead of UTC at the given time, in whole minutes. */
export const offsetMinutes = (time: number, zone: Zone): number =>
  zone === 'utc' ? 0 : -Math.round(new Date(time).getTimezoneOffset())

/** What a clock in the zone shows, as `2026-01-31 23:59:59.999`. */
export function wallClock(time: number, zone: Zone): string {
  const shifted = new Date(time + offsetMinutes(time, zone) * MINUTE_MS)
  return shifted.toISOString().slice(0, -1).replace('T', ' ')
}

/**
 * The times that `clock` stands for with the offsets of the day before and the day after, earliest first. The two differ
 * only near a clock change. `clockAt` says what the zone's clocks show at a time.
 */
export function candidateTimes(clock: number, clockAt: (time: number) => number): number[] {
  const offsets = new Set([clock - DAY_MS, clock + DAY_MS].map((near) => clockAt(near) - near))
  return [...offsets].map((offset) => clock - offset).sort((a, b) => a - b)
}

/** The offset as RFC 3339 writes it: `Z` or `+05:30`. */
export function offsetText(minutes: number): string {
  if (minutes === 0) return 'Z'
  const clock = new Date(Math.abs(minutes) * MINUTE_MS).toISOString().slice(11, 16)
  return `${minutes < 0 ? '-' : '+'}${clock}`
}

/** Converts an RFC 3339 time in UTC to the zone, keeping all its digits. Returns any other text unchanged. */
export function timeInZone(text: string, zone: Zone): string {
  const [, seconds, fraction = ''] = /^([12]\d{3}-\d\d-\d\dT\d\d:\d\d:\d\d)(\.\d+)?Z$/.exec(text) ?? []
  const time = Date.parse(`${seconds}Z`)
  if (!seconds || Number.isNaN(time)) return text
  const offset = offsetMinutes(time, zone)
  return offset === 0 ? text : wallClock(time, zone).slice(0, 19).replace(' ', 'T') + fraction + offsetText(offset)
}
