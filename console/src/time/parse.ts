/** Reads the two ends of a typed time range. */
import { type Range, TIME_LIMIT_MS, UNIT_SECONDS } from '../influxql/range'
import { candidateTimes, MINUTE_MS, offsetMinutes, offsetText, wallClock, type Zone, zoneName } from './zone'

const RELATIVE = /^now(?:\(\))?(?:\s*([+-])\s*(\d+)([smhdw]))?$/
const ABSOLUTE =
  /^(\d{4}-\d\d-\d\d)(?:[T ]\s*(\d\d?):(\d\d)(?::(\d\d)(?:\.(\d{1,3})0*)?)?)?\s*(Z|UTC|[+-]\d\d:?\d\d)?$/i

function parseOffset(text: string): number {
  const [, sign, hours, minutes] = /^([+-])(\d\d):?(\d\d)$/.exec(text) ?? []
  if (!sign) return 0
  if (Number(hours) > 23 || Number(minutes) > 59) throw new Error(`“${text}” is not a valid UTC offset.`)
  return (sign === '-' ? -1 : 1) * (60 * Number(hours) + Number(minutes))
}

/** The times at which the zone's clocks show `clock`, earliest first. Near a clock change there are none or two. */
function timesAtClock(clock: number, zone: Zone): number[] {
  const clockAt = (time: number): number => time + offsetMinutes(time, zone) * MINUTE_MS
  return candidateTimes(clock, clockAt).filter((time) => clockAt(time) === clock)
}

function parseAbsolute(text: string, zone: Zone): number {
  const [, date, hours = '0', minutes = '00', seconds = '00', fraction = '', offset] = ABSOLUTE.exec(text) ?? []
  if (!date) throw new Error(`“${text}” is not a time. Write 2026-01-31, 2026-01-31 14:30, now or now-3h.`)
  const utcText = `${date}T${hours.padStart(2, '0')}:${minutes}:${seconds}.${fraction.padEnd(3, '0')}Z`
  const clock = Date.parse(utcText)
  // The parser turns February 30 into March 2.
  if (Number.isNaN(clock) || new Date(clock).toISOString() !== utcText) throw new Error(`“${text}” does not exist.`)
  if (offset) return clock - parseOffset(offset) * MINUTE_MS
  const [time] = timesAtClock(clock, zone)
  if (time === undefined) throw new Error(`“${text}” does not exist in ${zoneName(zone)}, where the clocks skip it.`)
  return time
}

function parseTime(text: string, zone: Zone, now: number): number {
  const relative = RELATIVE.exec(text)
  const [, sign, count = '0', unit = 's'] = relative ?? []
  const distance = (sign === '-' ? -1000 : 1000) * Number(count) * (UNIT_SECONDS[unit] ?? 0)
  const time = relative ? now + distance : parseAbsolute(text, zone)
  if (Math.abs(time) > TIME_LIMIT_MS)
    throw new Error(`“${text}” is outside the years 1677 to 2262 that points can have.`)
  return time
}

/** Throws an error for the user if the texts are no range. A range from `now-…` to `now` moves with the clock. */
export function parseRange(fromText: string, toText: string, zone: Zone, now: number): Range {
  const from = parseTime(fromText.trim(), zone, now)
  const to = parseTime(toText.trim(), zone, now)
  if (from >= to) throw new Error('The start must be before the end.')
  const [, , count, unit] = RELATIVE.exec(fromText.trim()) ?? []
  return count && to === now && RELATIVE.test(toText.trim()) ? { last: `${Number(count)}${unit}` } : { from, to }
}

/** The shortest text that `parseRange` reads back as this time. */
export function editableTime(time: number, zone: Zone): string {
  const offset = offsetMinutes(time, zone)
  const text = wallClock(time, zone).replace(/(:00)?\.000$/, '')
  const isAmbiguous = timesAtClock(time + offset * MINUTE_MS, zone).length > 1
  return isAmbiguous ? `${text} ${offsetText(offset)}` : text
}
