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
