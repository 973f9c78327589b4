/** Numbers, sizes and times as people read them. */

import { wallClock, zone } from './time/zone'

const numbers = new Intl.NumberFormat('en')

export const count = (value: number) => numbers.format(value)

/** `1 row`, `2 rows`. */
export const counted = (value: number, one: string, many = `${one}s`) => `${count(value)} ${value === 1 ? one : many}`

export function bytes(value: number): string {
  const units = ['B', 'kB', 'MB', 'GB', 'TB', 'PB']
  let at = 0
  for (; value >= 1000 && at < units.length - 1; at++) value /= 1000
  return `${value >= 100 || at === 0 ? Math.round(value) : value.toPrecision(3)} ${units[at]}`
}

/** With one decimal if it is small. */
const rounded = (value: number) => (value < 10 ? Number(value.toFixed(1)) : Math.round(value))

/** A length of time, in milliseconds. */
export function duration(ms: number): string {
  if (ms < 1) return `${Math.round(ms * 1000)} µs`
  if (ms < 1000) return `${rounded(ms)} ms`
  const seconds = ms / 1000
  if (seconds < 120) return `${rounded(seconds)} s`
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`
  if (seconds < 172_800) return `${Math.round(seconds / 3600)} h`

  const days = seconds / 86_400
  return days < 730 ? `${Math.round(days)} days` : `${Math.round(days / 365.25)} years`
}

/** `5 min ago`, `in 2 h`. */
export function distance(time: number, now = Date.now()): string {
  const away = Math.round((time - now) / 1000) * 1000
  if (!away) return 'now'
  return away < 0 ? `${duration(-away)} ago` : `in ${duration(away)}`
}

/** A date and a time of day, in the chosen time zone. */
export function moment(time: number): string {
  if (Number.isNaN(new Date(time).getTime())) return 'unknown'
  return wallClock(time, zone.value).slice(0, -4) + (zone.value === 'utc' ? ' UTC' : '')
}

export const px = (value: number) => `${value}px`
