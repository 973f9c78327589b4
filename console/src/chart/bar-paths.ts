import type uPlot from 'uplot'
import type { TimeBuckets } from '../influxql/range'
import type { Lines } from '../result/lines'
import { DAY_MS } from '../time/zone'

/** The share of its time bucket that a bar fills. */
const BAR_SHARE = 0.8
/** A bar whose time bucket is unknown must not claim a long time. */
const MAX_WIDTH_PX = 60

/** The time that the bars of one point stand for. */
export interface BarSpan {
  point: number
  from: number
  to: number
}

export interface BarSettings {
  times: Float64Array
  lines: Lines['lines']
  span?: { from: number; to: number }
  buckets?: TimeBuckets
  isStacked?: boolean
}

export function usualDistanceOf(times: Float64Array): number | undefined {
  const distances = times.slice(1).map((time, previous) => time - (times[previous] ?? time))
  return distances.sort()[distances.length >> 1]
}

/**
 * A bar covers its time bucket, or lies around its time if that is unknown. The lines of the right axis are no bars, so
 * their times do not count.
 */
export function barSpans({ times, lines, span, buckets }: BarSettings): BarSpan[] {
  const bars = lines.filter(({ isOnRightAxis }) => !isOnRightAxis)
  const points = [...times.keys()].filter((point) => bars.some(({ values }) => values[point] !== undefined))
  const barTimes = Float64Array.from(points, (point) => times[point] ?? 0)
  const length = buckets?.lengthMs ?? usualDistanceOf(barTimes) ?? (span ? (span.to - span.from) / 10 : DAY_MS)

  return points.map((point, index) => {
    const time = barTimes[index] ?? 0
    if (!buckets) return { point, from: time - length / 2, to: time + length / 2 }

    // A day may have 23 hours, and Flux ends its last window with the range.
    return buckets.isTimedByEnd
      ? { point, from: Math.max(time - length, barTimes[index - 1] ?? Number.NEGATIVE_INFINITY), to: time }
      : { point, from: time, to: Math.min(time + length, barTimes[index + 1] ?? Number.POSITIVE_INFINITY) }
  })
}

export const barAt = (bars: BarSpan[], time: number): BarSpan | undefined =>
  bars.find(({ from, to }) => from <= time && time < to)

/** uPlot's own bars all fit the shortest distance between points, which is often that of the last, unfinished window. */
export function barPaths(bars: BarSpan[], { buckets, isStacked }: BarSettings): uPlot.Series.PathBuilder {
  const maxWidth = buckets ? Number.POSITIVE_INFINITY : MAX_WIDTH_PX * devicePixelRatio

  return (plot, line) => {
    const x = (time: number): number => plot.valToPos(time, 'x', true)
    const y = (value: number): number => plot.valToPos(value, 'y', true)

    // Bars that cover each other would look stacked. Only bars have no stroke.
    const neighbours = [...plot.series.entries()]
      .filter(([index, { show, width }]) => (isStacked ? index === line : index > 0 && show && width === 0))
      .map(([index]) => index)

    const fill = new Path2D()
    for (const { point, from, to } of bars) {
      const value = plot.data[line]?.[point]
      if (typeof value !== 'number') continue

      const width = Math.min(Math.max(BAR_SHARE * (x(to) - x(from)), 1), maxWidth)
      const share = width / neighbours.length
      const left = x((from + to) / 2) - width / 2 + share * neighbours.indexOf(line)
      fill.rect(left, y(0), Math.max(share, 1), y(value) - y(0))
    }
    return { fill }
  }
}
