/** Finds the values that the lines of a chart have at the time under the pointer. */
import { type BarSpan, barAt } from '../../chart/bar-paths'
import type { Segment } from '../../chart/layout'
import type { Value } from '../../result/lines'

export interface ReadLine {
  values: Value[]
  /** Its unbroken parts. A line that is switched off has none. */
  parts: Segment[]
  /** Whether it is drawn as bars. */
  hasBars?: boolean
}

export interface Readings {
  time: number
  /** The index of each line that is drawn at that time, with the index of the point that gives its value. */
  points: { line: number; point: number; isExact: boolean }[]
}

/** The index of the closest number from `index` on, in one direction. */
function closestNumber(
  hasNumber: (index: number) => boolean,
  index: number,
  step: 1 | -1,
  length: number,
): number | undefined {
  for (let at = index; at >= 0 && at < length; at += step) if (hasNumber(at)) return at
  return undefined
}

/** A step has its value until the next one. On any other line, the nearest point counts. */
function pointFor(
  times: Float64Array,
  time: number,
  isStepped: boolean,
  hasNumber: (index: number) => boolean,
): number | undefined {
  const firstLater = times.findIndex((other) => other > time)
  const next = firstLater < 0 ? times.length : firstLater
  const before = closestNumber(hasNumber, next - 1, -1, times.length)
  const after = closestNumber(hasNumber, next, 1, times.length)
  if (before === undefined || after === undefined) return before ?? after

  const isBeforeNearer = time - (times[before] ?? 0) <= (times[after] ?? 0) - time
  return isStepped || isBeforeNearer ? before : after
}

function lineReadingsAt(
  times: Float64Array,
  lines: ReadLine[],
  pointerTime: number,
  isStepped: boolean,
): Readings | undefined {
  const hasAnyNumber = (index: number): boolean =>
    lines.some(({ values, parts }) => parts.length > 0 && typeof values[index] === 'number')
  const anchor = pointFor(times, pointerTime, isStepped, hasAnyNumber)
  if (anchor === undefined) return undefined

  const covers = ({ parts }: ReadLine, time: number): boolean =>
    parts.some(([first, last]) => (times[first] ?? 0) <= time && time <= (times[last] ?? 0))
  const isOnStep = isStepped && lines.some((line) => covers(line, pointerTime))
  const time = isOnStep ? pointerTime : (times[anchor] ?? 0)

  const points = lines.flatMap((line, index) => {
    const hasNumber = (at: number): boolean => typeof line.values[at] === 'number'
    const point = covers(line, time) ? pointFor(times, time, isStepped, hasNumber) : undefined
    return point === undefined ? [] : [{ line: index, point, isExact: isStepped || point === anchor }]
  })
  return { time, points }
}

/** A bar has its value for all of its time. The lines beside it count only if they have a point within that time. */
export function readingsAt(
  times: Float64Array,
  lines: ReadLine[],
  pointerTime: number,
  isStepped: boolean,
  bars: BarSpan[] = [],
): Readings | undefined {
  const withoutBars = lines.map((line) => (line.hasBars ? { ...line, parts: [] } : line))
  const ofLines = lineReadingsAt(times, withoutBars, pointerTime, isStepped)
  const bar = barAt(bars, pointerTime)
  if (!bar) return ofLines

  const ofBars = lines.flatMap(({ hasBars, values, parts }, line) =>
    hasBars && parts.length > 0 && typeof values[bar.point] === 'number'
      ? [{ line, point: bar.point, isExact: true }]
      : [],
  )
  if (ofBars.length === 0) return ofLines

  const isBeside = ofLines && bar.from <= ofLines.time && ofLines.time <= bar.to
  return isBeside
    ? { time: ofLines.time, points: [...ofBars, ...ofLines.points] }
    : { time: times[bar.point] ?? 0, points: ofBars }
}
