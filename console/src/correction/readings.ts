/** Single stored values, and the steps that remove and restore them. */
import type { Series, Step, StepReport } from '../server/correction'
import { timeInZone, type Zone } from '../time/zone'

/** The most readings that are listed, and the most that one removal takes. */
export const READINGS_MAX = 100

const NS_PER_SECOND = 1_000_000_000n

/** Where a value is stored. The time is in nanoseconds since 1970. */
export interface Place {
  series: Series
  field: string
  time: bigint
}

/** One value of a raw point, spelt as in line protocol. */
export interface Reading extends Place {
  content: string
}

export const ORDERS = ['highest', 'lowest', 'newest', 'oldest'] as const
export type Order = (typeof ORDERS)[number]

export const placeKey = ({ series, field, time }: Place): string => JSON.stringify([series, field, String(time)])

/** Reads a time in RFC 3339 with all its digits. */
export function nanosecondsOf(text: string): bigint {
  const [fraction = '.'] = /\.\d+/.exec(text) ?? []
  const seconds = Date.parse(text.replace(fraction, '')) / 1000
  return BigInt(seconds) * NS_PER_SECOND + BigInt(fraction.slice(1).padEnd(9, '0'))
}

/** A time as the table of a result shows it. */
export function timeText(time: bigint, zone: Zone): string {
  const nanoseconds = ((time % NS_PER_SECOND) + NS_PER_SECOND) % NS_PER_SECOND
  const seconds = new Date(Number((time - nanoseconds) / NS_PER_SECOND) * 1000).toISOString().slice(0, 19)
  const fraction = `.${String(nanoseconds).padStart(9, '0')}`.replace(/\.?0+$/, '')
  return timeInZone(`${seconds}${fraction}Z`, zone)
}

export const tagsText = ({ tags }: Series): string =>
  Object.entries(tags)
    .map(([key, value]) => `${key}=${value}`)
    .join(', ')

/** A reading on one line, for the confirmation. */
export const readingText = ({ series, field, time, content }: Reading, zone: Zone): string =>
  [timeText(time, zone), series.measurement, tagsText(series), `${field}=${content}`].filter(Boolean).join('  ')

/** Integers keep their digits. */
const numberOf = (content: string): number | bigint =>
  /^-?\d+[iu]$/.test(content) ? BigInt(content.slice(0, -1)) : Number(content)

export function sorted(readings: Reading[], order: Order): Reading[] {
  const isByValue = order === 'highest' || order === 'lowest'
  const direction = order === 'highest' || order === 'newest' ? -1 : 1
  const rank = ({ content, time }: Reading): number | bigint => (isByValue ? numberOf(content) : time)
  return [...readings].sort((a, b) => direction * (Number(rank(a) > rank(b)) - Number(rank(a) < rank(b))))
}

/**
 * A step with one change for each place, in the same order. As `old`, the contents make a step that removes the values.
 * As `new`, they make its reverse.
 */
export function stepOf(places: (Place & { content?: string })[], role: 'old' | 'new'): Step {
  const series = new Map(places.map((place) => [JSON.stringify(place.series), place.series]))
  const keys = [...series.keys()]
  const changes = places.map((place) => [
    {
      series: keys.indexOf(JSON.stringify(place.series)),
      time: String(place.time),
      field: place.field,
      [role]: place.content,
    },
  ])
  return { series: [...series.values()], changes }
}

/** The readings of a step whose changes the node has made. */
export const changedReadings = (readings: Reading[], { skipped, expired }: StepReport): Reading[] =>
  readings.filter((_, index) => !skipped.includes(index) && !expired.includes(index))
