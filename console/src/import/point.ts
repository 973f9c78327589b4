/** Reads the line protocol that a dry run returns. */

const NANOSECONDS: Record<string, number> = { u: 1e3, ms: 1e6, s: 1e9, m: 60e9, h: 3600e9 }

export function measurementName(point: string): string {
  const escaped = /^(?:\\[, ]|[^, ])*/.exec(point.trimStart())?.[0] ?? ''
  return escaped.replace(/\\([, ])/g, '$1')
}

/** The time of a point in UTC, to the second. A point without a timestamp has none. */
export function utcTime(point: string, precision = 'ns'): string | undefined {
  const timestamp = / (-?\d+)$/.exec(point)?.[1]
  if (!timestamp) return undefined
  const time = new Date((Number(timestamp) * (NANOSECONDS[precision] ?? 1)) / 1e6 + 0.001)
  if (Number.isNaN(time.getTime())) return 'a time that is out of range'
  return time.toISOString().replace(/T(.{8}).*/, ' $1 UTC')
}

/** A warning if a timestamp falls into 1970. Like the node's messages, it proposes a fix as an option. */
export function timestampWarning(points: string[], precision = 'ns'): string | undefined {
  const point = points.find((line) => utcTime(line, precision)?.startsWith('1970-'))
  if (!point) return undefined
  const unit = ['s', 'ms', 'u'].find((other) => /^(199|20\d)\d-/.test(utcTime(point, other) ?? ''))
  const advice = unit ? `With --precision '${unit}' it is ${utcTime(point, unit)}.` : 'Check --precision.'
  return `The timestamp ${point.split(' ').at(-1)} is read as a time in 1970. ${advice}`
}
