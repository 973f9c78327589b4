/** The console's chart, fitted into a cell and set up by the cell's options. */
import type { JSX } from 'preact'
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import type uPlot from 'uplot'
import { useMedia } from '../../chart/charts'
import { timeLabels } from '../../chart/labels'
import { CHARACTER_PX, drawPlot, type PlotSettings, rangeAround, type TimeAxis } from '../../chart/plot'
import { counted, px } from '../../format'
import type { Lines } from '../../result/lines'
import { useShared } from '../../shared'
import { zone as chosenZone, type Zone } from '../../time/zone'
import { type AxisOptions, type CellModel, isFromQueryPage } from '../model'
import { axisOptions, legendText, tickLabels } from './axis'
import { type DrawnPlot, Tooltip } from './tooltip'

/** The height of a row of the legend in dashboards.css. */
const LEGEND_ROW_PX = 22
/** A legend gets a row for each time that the chart is this high, up to the maximum. */
const HEIGHT_PER_LEGEND_ROW_PX = 100
const LEGEND_ROWS_MAX = 3
/** Room for an entry's marker. */
const LEGEND_ENTRY_PX = 30
/** Room for a date. */
const TIME_LABEL_PX = 70
const TIME_AXIS_PX = 22
const RIGHT_PADDING_PX = 16
const PADDING_PX: uPlot.Padding = [8, RIGHT_PADDING_PX, 0, 0]
const AXIS_LABEL_PX = 16
const FEW_LINES = 10
const BINARY_STEPS = Array.from({ length: 100 }, (_, power) => 2 ** (power - 30))

interface Props extends TimeAxis {
  lines: Pick<Lines, 'times' | 'lines'>
  cell: CellModel
  isNear: boolean
}

/** Bars and stacks are measured from zero. */
function valueRange({ min: fixedMin, max: fixedMax }: AxisOptions, includesZero: boolean): uPlot.Range.Function {
  return (_, min: number | null, max: number | null) => {
    const limits = [min, max, fixedMin, fixedMax, includesZero ? 0 : null].filter((limit) => typeof limit === 'number')
    const [low, high] = limits.length > 0 ? rangeAround(Math.min(...limits), Math.max(...limits)) : [0, 1]
    return [fixedMin ?? low, fixedMax ?? high]
  }
}

function withLabel(axis: uPlot.Axis | undefined, { label }: AxisOptions): uPlot.Axis {
  return { ...axis, ...(label && { label, labelSize: AXIS_LABEL_PX, labelFont: axis?.font }) }
}

/** A cell has room for one line of labels, so a day's first tick shows its date instead of its time. */
function oneLineLabels(ticks: number[], stepMs: number, zone: Zone): string[] {
  return timeLabels(ticks, stepMs, zone).map((label) => {
    const [clock = '', date = clock] = label.split('\n')
    return /^[0:.]+$/.test(clock) ? date : clock
  })
}

/** Leaves out a label that the edge of the cell would cut off. */
function fittingTimeLabels(plot: uPlot, ticks: number[], _: number, stepPx: number, stepMs: number): string[] {
  const end = plot.scales.x?.max ?? Number.POSITIVE_INFINITY
  const roomPx = (tick = end): number => ((end - tick) / stepMs) * stepPx + RIGHT_PADDING_PX

  return oneLineLabels(ticks, stepMs, chosenZone.value).map((label, index) =>
    roomPx(ticks[index]) < (CHARACTER_PX * label.length) / 2 ? '' : label,
  )
}

function valueAxis(plain: uPlot.Axis | undefined, options: AxisOptions): uPlot.Axis {
  return {
    ...withLabel(plain, options),
    values: (_, ticks, __, ___, step) => tickLabels(ticks, step, options),
    ...(options.factor === 1024 && { incrs: BINARY_STEPS }),
  }
}

function adjust(options: uPlot.Options, cell: CellModel, includesZero: boolean, isNear: () => boolean): void {
  const x = axisOptions(cell, 'x')
  const y = axisOptions(cell, 'y')
  const [timeAxis, plainAxis] = options.axes ?? []

  options.axes = [
    {
      ...withLabel(timeAxis, x),
      size: TIME_AXIS_PX,
      space: TIME_LABEL_PX,
      gap: 2,
      ticks: { ...timeAxis?.ticks, size: 4 },
      values: fittingTimeLabels,
    },
    valueAxis(plainAxis, y),
  ]
  options.padding = PADDING_PX
  options.scales = {
    x: x.min !== undefined && x.max !== undefined ? { range: [x.min, x.max] } : (options.scales?.x ?? {}),
    y: { range: valueRange(y, includesZero) },
  }

  if (options.series.some(({ scale }) => scale === 'y2')) {
    const right = axisOptions(cell, 'y2')
    options.axes.push({ ...valueAxis(plainAxis, right), scale: 'y2', side: 1, grid: { show: false } })
    options.scales.y2 = { range: valueRange(right, false) }
  }

  // Only the cursor is shared. A selection would otherwise set the range once for each chart.
  const filters = { pub: (type: string, plot: uPlot) => type === 'mousemove' && !plot.select.width, sub: isNear }
  options.cursor = { ...options.cursor, y: false, sync: { key: 'dashboard', filters } }
  // The pointer moves the cursor of every chart. With a dot on each of many lines, the page would lag behind.
  if (options.series.length > FEW_LINES + 1) options.cursor.points = { ...options.cursor.points, one: true }
  options.legend = { live: false }
}

/** Gives the legend the rows that its names are likely to need, as far as there is room. Returns its height. */
function fitLegend(chart: HTMLElement, lines: Lines['lines']): number {
  const namesPx = lines.reduce((sum, { label }) => sum + LEGEND_ENTRY_PX + CHARACTER_PX * label.length, 0)
  const neededRows = Math.min(Math.ceil(namesPx / chart.clientWidth), lines.length)
  const rows = Math.min(neededRows, Math.floor(chart.clientHeight / HEIGHT_PER_LEGEND_ROW_PX), LEGEND_ROWS_MAX)

  chart.style.setProperty('--legend-height', px(rows * LEGEND_ROW_PX))
  return rows * LEGEND_ROW_PX
}

export function CellChart(props: Props): JSX.Element {
  const { lines, cell, span, onReset } = props
  const container = useRef<HTMLDivElement>(null)
  const latest = useRef(props)
  latest.current = props

  const [drawn, setDrawn] = useState<DrawnPlot>()
  const hiddenLines = useMemo(() => new Set<string>(), [])
  const isDark = useMedia('(prefers-color-scheme: dark)')
  const zone = useShared(chosenZone)
  const optionsKey = JSON.stringify([cell.geometry, cell.isStacked, cell.isShaded, cell.axes, cell.decimalPlaces])

  useLayoutEffect(() => {
    const element = container.current
    if (!element) return undefined

    const { cell } = latest.current
    const plotHeight = (): number => element.clientHeight - fitLegend(element, lines.lines)
    const isStacked = cell.isStacked
    const hasBars = cell.geometry === 'bar'
    // The decimals of a chart with a single value are those of that value.
    const decimalPlaces = cell.kind === 'Xy' ? cell.decimalPlaces : undefined
    const settings: PlotSettings = {
      times: lines.times,
      // The first line is the lowest of a stack, and the plot draws that one last.
      lines: isStacked ? [...lines.lines].reverse() : lines.lines,
      height: plotHeight(),
      span,
      buckets: latest.current.buckets,
      zone,
      isDark,
      hiddenLines,
      isStacked,
      hasBars,
      isStepped: cell.geometry === 'step',
      spansPauses: !isFromQueryPage(cell),
      isShaded: cell.isShaded,
      valueText: (value, isOnRightAxis) =>
        legendText(value, axisOptions(cell, isOnRightAxis ? 'y2' : 'y'), decimalPlaces),
      onRange: (from, to) => latest.current.onRange?.(from, to),
      adjust: (options) => adjust(options, cell, hasBars || isStacked, () => latest.current.isNear),
    }

    const plot = drawPlot(element, settings)
    // The plot has its scales only after its first drawing.
    plot.hooks.ready = [() => setDrawn({ plot, settings })]
    const observer = new ResizeObserver(() => {
      const size = { width: element.clientWidth, height: plotHeight() }
      if (size.width !== plot.width || size.height !== plot.height) plot.setSize(size)
    })
    observer.observe(element)

    return () => {
      observer.disconnect()
      plot.destroy()
    }
  }, [lines, span, zone, isDark, optionsKey])

  const label = `${counted(lines.lines.length, 'line')} over time. Open the cell in Query for the values.`
  return (
    <>
      <div ref={container} class="cell-chart" role="img" aria-label={label} onDblClick={onReset} />
      <Tooltip chart={container} drawn={drawn} />
    </>
  )
}
