/** Draws one chart with uPlot. */
import uPlot from 'uplot'
import type { TimeBuckets } from '../influxql/range'
import type { Lines, Value } from '../result/lines'
import { DAY_MS, wallClock, type Zone, zoneName } from '../time/zone'
import { type BarSpan, barAt, barPaths, barSpans, usualDistanceOf } from './bar-paths'
import { legendValue, timeLabels, valueLabels } from './labels'
import { isDrawable, type Segment, segments, stacked } from './layout'
import { legendName, sharedLength } from './legend'

export interface TimeAxis {
  /** The range that the axis must cover, even where it has no points. */
  span?: { from: number; to: number }
  /** The time until which the last state of a series is known to last. By default, that is the last point. */
  knownUntil?: number
  /** The time buckets that the points stand for, if they are known. */
  buckets?: TimeBuckets
  /** Receives the range that the user has dragged over. Without it, dragging zooms the chart. */
  onRange?(from: number, to: number): void
  /** Called on a double click, which undoes the zoom. */
  onReset?(): void
}

export interface PlotSettings extends TimeAxis {
  times: Float64Array
  lines: Lines['lines']
  height: number
  zone: Zone
  isDark: boolean
  /** The labels of the lines that the user has switched off. The chart keeps this set up to date. */
  hiddenLines: Set<string>
  /** A value to mark with a dashed line. The value axis always includes it. */
  threshold?: number
  /** Whether each value lasts until the next one, instead of changing gradually. */
  isStepped?: boolean
  /** Whether a line goes on while its sensor is quiet, as in InfluxDB. Steps always do. */
  spansPauses?: boolean
  /** Whether each value is a bar. */
  hasBars?: boolean
  /** Whether the area below each line is filled. */
  isShaded?: boolean
  /** Whether each line lies on top of the lines after it. */
  isStacked?: boolean
  /** How a value is shown under the pointer. */
  valueText?(value: number, isOnRightAxis?: boolean): string
  /** Changes the options before the chart is drawn. */
  adjust?(options: uPlot.Options): void
}

const HUES = [255, 30, 150, 320, 85, 200, 0, 120, 285, 60]
/** Room for a date and a margin. */
const TIME_LABEL_PX = 90
/** Room for half a date, so that the last label of the time axis is whole. */
const RIGHT_PADDING_PX = 36
export const CHARACTER_PX = 6.5
/** A shorter drag is a click. */
const MIN_DRAG_PX = 4
/** A shorter part of a line would be hard to see, so it gets a dot. */
const MIN_SEGMENT_PX = 4
/** The share of the value axis that stays free at each end, as uPlot has it by default. */
const VALUE_MARGIN = 0.1
const SHADE_OPACITY = 0.14

export const lineColour = (rank: number, isDark: boolean, opacity = 1): string =>
  `oklch(${isDark ? 0.76 : 0.56} 0.15 ${HUES[rank % HUES.length]} / ${opacity})`

/** A stack is coloured from its bottom, so that a line has the same colour as it has without the stack. */
export const rankOf = ({ isStacked, lines }: PlotSettings, index: number): number =>
  isStacked ? lines.length - 1 - index : index

export const lineParts = ({ times, isStepped, spansPauses }: PlotSettings, values: Value[]): Segment[] =>
  segments(times, values, isStepped || spansPauses)

function lineSeries(
  settings: PlotSettings,
  { label, values, isOnRightAxis }: PlotSettings['lines'][number],
  index: number,
  sharedCharacters: number,
  bars: BarSpan[],
): uPlot.Series {
  const { times, isDark, hiddenLines, isStepped, hasBars, isShaded, isStacked, valueText = legendValue } = settings
  const parts = lineParts(settings, values)
  const x = (plot: uPlot, point: number): number => plot.valToPos(times[point] ?? 0, 'x', true)
  const isShort = (plot: uPlot, [first, last]: Segment): boolean =>
    x(plot, last) - x(plot, first) < MIN_SEGMENT_PX * devicePixelRatio
  const rank = rankOf(settings, index)
  const colour = (opacity: number): string => lineColour(rank, isDark, opacity)
  const stroke = colour(1)
  const common: uPlot.Series = {
    label: legendName(label, sharedCharacters),
    stroke,
    scale: isOnRightAxis ? 'y2' : 'y',
    show: !hiddenLines.has(label),
    // The legend shows a line's own value, also where a stack draws it higher.
    value: (_, __, ___, point): string => {
      const value = point === null ? undefined : values[point]
      return typeof value === 'number' ? valueText(value, isOnRightAxis) : ''
    },
  }
  // Bars of two axes would cover each other.
  if (hasBars && !isOnRightAxis) {
    return {
      ...common,
      paths: barPaths(bars, settings),
      width: 0,
      fill: colour(isStacked ? 1 : 0.7),
      points: { show: false },
    }
  }

  return {
    ...common,
    dash: rank < HUES.length ? undefined : [2 + 2 * Math.floor(rank / HUES.length), 3],
    width: 1.5,
    fill: isShaded ? colour(SHADE_OPACITY) : undefined,
    ...(isStepped && { paths: uPlot.paths.stepped?.({ align: 1 }) }),
    gaps: (plot): uPlot.Series.Gaps =>
      parts.slice(1).map(([first], previous) => [x(plot, parts[previous]?.[1] ?? first), x(plot, first)]),
    points: {
      fill: stroke,
      filter: (plot, _, showsAll): number[] | null =>
        showsAll ? null : parts.filter((part) => isShort(plot, part)).flat(),
    },
  }
}

function axes({ isDark, zone }: PlotSettings): uPlot.Axis[] {
  const [text, grid] = isDark ? ['#9aa3b0', '#2a2f37'] : ['#5a6270', '#e4e7ec']
  const shared: uPlot.Axis = {
    stroke: text,
    grid: { stroke: grid, width: 1 },
    ticks: { stroke: grid, width: 1 },
    font: `11px ${getComputedStyle(document.documentElement).getPropertyValue('--text-font')}`,
  }
  const width = (labels: string[] | null): number =>
    24 + CHARACTER_PX * Math.max(5, ...(labels ?? []).map((label) => label.length))
  return [
    { ...shared, space: TIME_LABEL_PX, values: (_, ticks, __, ___, step): string[] => timeLabels(ticks, step, zone) },
    {
      ...shared,
      size: (_, labels): number => width(labels),
      values: (_, ticks, __, ___, step): string[] => valueLabels(ticks, step),
    },
  ]
}

function drawThreshold(plot: uPlot, threshold: number, isDark: boolean): void {
  const { ctx: context, bbox } = plot
  const y = plot.valToPos(threshold, 'y', true)
  context.save()
  context.strokeStyle = isDark ? '#e5e8ec' : '#191c21'
  context.lineWidth = 1.5 * devicePixelRatio
  context.setLineDash([8 * devicePixelRatio, 5 * devicePixelRatio])
  context.beginPath()
  context.moveTo(bbox.left, y)
  context.lineTo(bbox.left + bbox.width, y)
  context.stroke()
  context.restore()
}

export const UNFINISHED_REMARK = 'The shaded period is still running.'

/** The index of the running period's point, or -1. A range such as This month may have empty periods after it. */
export function unfinishedPoint({ times, buckets }: Pick<PlotSettings, 'times' | 'buckets'>): number {
  const runningSince = buckets?.runningSince
  return runningSince === undefined ? -1 : times.findIndex((time) => time >= runningSince)
}

export const hasUnfinishedPoint = (chart: Pick<PlotSettings, 'times' | 'buckets'>): boolean =>
  unfinishedPoint(chart) >= 0

/** Shades the running period's bar, or the surroundings of its point. */
function drawUnfinished({ ctx: context, bbox, valToPos }: uPlot, settings: PlotSettings, bars: BarSpan[]): void {
  const { times, isDark } = settings
  const unfinished = unfinishedPoint(settings)
  const time = times[unfinished] ?? 0
  const reach = (usualDistanceOf(times) ?? DAY_MS) / 2
  const { from, to } = bars.find(({ point }) => point >= unfinished) ?? { from: time - reach, to: time + reach }
  const left = Math.max(valToPos(from, 'x', true), bbox.left)
  const right = Math.min(valToPos(to, 'x', true), bbox.left + bbox.width)

  context.save()
  context.fillStyle = isDark ? 'rgb(255 255 255 / 0.16)' : 'rgb(120 120 120 / 0.2)'
  context.fillRect(left, bbox.top, right - left, bbox.height)
  context.restore()
}

/** The ends of the time axis, unless the points decide them. They leave room for the first and the last bar. */
function timeBounds({ times, span }: PlotSettings, bars: BarSpan[]): { min: number; max: number } | undefined {
  if (!span && bars.length === 0) return undefined

  const ends = [times[0], times.at(-1), span?.from, span?.to, bars[0]?.from, bars.at(-1)?.to]
  const known = ends.filter((time) => time !== undefined)
  return { min: Math.min(...known), max: Math.max(...known) }
}

/** The legend shows the bar under the pointer, although the time of the next one may be nearer. */
function barCursor({ lines }: PlotSettings, bars: BarSpan[]): uPlot.Cursor {
  return {
    dataIdx: (_, series, nearest, time) =>
      lines[series - 1]?.isOnRightAxis ? nearest : (barAt(bars, time)?.point ?? nearest),
    // A dot would lie beside its bar.
    points: { show: false },
  }
}

/** The ends of a value axis for values between these limits. */
export const rangeAround = (min: number, max: number): uPlot.Range.MinMax =>
  uPlot.rangeNum(min, max, VALUE_MARGIN, true)

/** The limits are null while all lines are switched off. */
const scaleWith = (threshold: number): uPlot.Scale => ({
  range: (_, min: number | null, max: number | null): uPlot.Range.MinMax =>
    rangeAround(Math.min(min ?? threshold, threshold), Math.max(max ?? threshold, threshold)),
})

/** The times, and the heights at which each line is drawn. */
function plotData({ times, lines, hiddenLines, isStacked }: PlotSettings): uPlot.AlignedData {
  return [times, ...(isStacked ? stacked(lines, hiddenLines) : lines.map(({ values }) => values))] as uPlot.AlignedData
}

export function drawPlot(element: HTMLElement, settings: PlotSettings): uPlot {
  const { lines, zone, onRange, hiddenLines, isDark } = settings
  const threshold =
    settings.threshold !== undefined && isDrawable({ values: [settings.threshold] }) ? settings.threshold : undefined
  const bars = settings.hasBars ? barSpans(settings) : []
  const bounds = timeBounds(settings, bars)
  // Bars are measured from zero.
  const includedValue = threshold ?? (settings.hasBars ? 0 : undefined)
  const selectRange = (plot: uPlot): void => {
    const { left, width } = plot.select
    if (width < MIN_DRAG_PX) return
    const from = Math.floor(plot.posToVal(left, 'x'))
    onRange?.(from, Math.max(from + 1, Math.ceil(plot.posToVal(left + width, 'x'))))
  }
  const recordHidden = (plot: uPlot, _: number | null, { show }: uPlot.Series): void => {
    if (show === undefined) return

    for (const [index, { label }] of lines.entries()) {
      if (plot.series[index + 1]?.show) hiddenLines.delete(label)
      else hiddenLines.add(label)
    }
    if (settings.isStacked) plot.setData(plotData(settings))
  }
  const sharedCharacters = sharedLength(lines.map(({ label }) => label))
  const options: uPlot.Options = {
    width: element.clientWidth,
    height: settings.height,
    ms: 1,
    padding: [null, RIGHT_PADDING_PX, null, null],
    tzDate: (time): Date => (zone === 'utc' ? uPlot.tzDate(new Date(time), 'Etc/UTC') : new Date(time)),
    cursor: { drag: { setScale: !onRange }, focus: { prox: 24 }, ...(bars.length > 0 && barCursor(settings, bars)) },
    focus: { alpha: 0.3 },
    scales: {
      x: bounds ? { range: [bounds.min, bounds.max] } : {},
      y: includedValue === undefined ? {} : scaleWith(includedValue),
    },
    axes: axes(settings),
    series: [
      { label: zoneName(zone), value: (_, time): string => (typeof time === 'number' ? wallClock(time, zone) : '') },
      ...lines.map((line, index) => lineSeries(settings, line, index, sharedCharacters, bars)),
    ],
    hooks: {
      setSelect: [selectRange],
      setSeries: [recordHidden],
      drawAxes: hasUnfinishedPoint(settings) ? [(plot): void => drawUnfinished(plot, settings, bars)] : [],
      draw: threshold === undefined ? [] : [(plot): void => drawThreshold(plot, threshold, isDark)],
    },
  }
  settings.adjust?.(options)

  const plot = new uPlot(options, plotData(settings), element)
  // A long legend scrolls, which needs the keyboard focus.
  element.querySelector('.u-legend')?.setAttribute('tabindex', '0')
  return plot
}
