/** Decides which lines share a chart, and where a line is interrupted. */
import type { Lines, Value } from '../result/lines'

type Line = Lines['lines'][number]

/** Quantities that differ by more than this factor would flatten each other on one axis. */
const MAX_SCALE_RATIO = 10
const MAX_CHARTS = 6

/** A pause is a gap if it is this many times the usual distance between points, and the result has a null in it. */
const GAP_WITH_NULL = 2.5
/** Without a null, it must be this many times the usual distance, and this share of the line's length. */
const GAP_WITHOUT_NULL = { factor: 5, share: 0.02 }

const magnitude = (values: Value[]): number =>
  values.reduce<number>((largest, value) => Math.max(largest, Math.abs(value ?? 0)), 0)

/** Outside these limits, uPlot finds no ticks for the axis or takes all values for zero. */
export function isDrawable({ values }: Pick<Line, 'values'>): boolean {
  const size = magnitude(values)
  return size === 0 || (size > 1e-20 && size < 1e30)
}

/** Splits lines into charts by the size of their values. Lines of one quantity stay together. */
export function groupByScale(lines: Line[], ratio: number = MAX_SCALE_RATIO): Line[][] {
  const magnitudes = new Map<string, number>()
  for (const { quantity, values } of lines) {
    magnitudes.set(quantity, Math.max(magnitudes.get(quantity) ?? 0, magnitude(values)))
  }
  const scales = new Map<string, number>()
  let scale = Number.POSITIVE_INFINITY
  for (const [quantity, size] of [...magnitudes].sort(([, a], [, b]) => b - a)) {
    // A quantity that is always zero fits on any axis.
    if (size > 0 && size * ratio < scale) scale = size
    scales.set(quantity, scale)
  }
  const charts = new Map<number | undefined, Line[]>()
  for (const line of lines) {
    const key = scales.get(line.quantity)
    charts.set(key, [...(charts.get(key) ?? []), line])
  }
  return charts.size > MAX_CHARTS ? groupByScale(lines, ratio * MAX_SCALE_RATIO) : [...charts.values()]
}

/** The heights of lines that each lie on top of those after them. Lines that are switched off, or on the right axis, add nothing. */
export function stacked(
  lines: Pick<Line, 'label' | 'values' | 'isOnRightAxis'>[],
  hiddenLines: Set<string>,
): Value[][] {
  const totals: number[] = []
  const raise = (value: Value, point: number): Value => {
    if (typeof value !== 'number') return value

    totals[point] = (totals[point] ?? 0) + value
    return totals[point]
  }

  return [...lines]
    .reverse()
    .map(({ label, values, isOnRightAxis }) => (hiddenLines.has(label) || isOnRightAxis ? values : values.map(raise)))
    .reverse()
}

/** The indexes of the first and the last point of an unbroken part of a line. */
export type Segment = [first: number, last: number]

/**
 * Splits a line where points are missing. Nulls alone do not split it: a grouping by a shorter interval than that of
 * the points has nulls between all of them. With `spansPauses`, no pause without a null splits it, however long.
 */
export function segments(times: Float64Array, values: Value[], spansPauses = false): Segment[] {
  const indexes: number[] = []
  for (let index = 0; index < values.length; index++) if (typeof values[index] === 'number') indexes.push(index)
  const pointTimes = Float64Array.from(indexes, (index) => times[index] ?? 0)
  const pauses = pointTimes.map((time, point) => time - (pointTimes[point - 1] ?? time))
  const usual = pauses.slice(1).sort()[(pauses.length - 2) >> 1] ?? 0
  const length = (pointTimes.at(-1) ?? 0) - (pointTimes[0] ?? 0)
  const longPause = Math.max(GAP_WITHOUT_NULL.factor * usual, GAP_WITHOUT_NULL.share * length)
  const found: Segment[] = []
  for (const [point, index] of indexes.entries()) {
    const current = found.at(-1)
    const pause = pauses[point] ?? 0
    const hasNullGap = current && pause > GAP_WITH_NULL * usual && values.slice(current[1], index).includes(null)
    if (!current || hasNullGap || (!spansPauses && pause > longPause)) found.push([index, index])
    else current[1] = index
  }
  return found
}
