import type { JSX } from 'preact'
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import { counted } from '../format'
import type { Lines } from '../result/lines'
import { useShared } from '../shared'
import { zone as chosenZone } from '../time/zone'
import { groupByScale, isDrawable } from './layout'
import { drawPlot, hasUnfinishedPoint, type PlotSettings, type TimeAxis, UNFINISHED_REMARK } from './plot'

const HEIGHT_PX = { single: 320, stacked: 200, phone: 220 }

interface Marks extends Pick<PlotSettings, 'threshold' | 'isStepped' | 'hasBars'> {
  /** For those who do not see a chart that has no table. */
  description?: string
}

export function useMedia(query: string): boolean {
  const media = useMemo(() => matchMedia(query), [query])
  const [matches, setMatches] = useState(media.matches)
  useEffect(() => {
    const update = (): void => setMatches(media.matches)
    media.addEventListener('change', update)
    return (): void => media.removeEventListener('change', update)
  }, [media])
  return matches
}

/** The charts of one result, with notes on what they leave out. */
export function Charts({
  lines: { times, lines, isCut, mergedCount },
  axis,
  hasAllRows,
  ...marks
}: {
  lines: Lines
  axis: TimeAxis
  /** Whether the table below has the whole result. */
  hasAllRows: boolean
} & Marks): JSX.Element {
  const groups = useMemo(() => groupByScale(lines.filter(isDrawable)), [lines])
  const undrawnCount = lines.length - groups.flat().length
  const hiddenLines = useMemo(() => new Set<string>(), [])
  const isDark = useMedia('(prefers-color-scheme: dark)')
  const singleHeight = useMedia('(max-width: 30rem)') ? HEIGHT_PX.phone : HEIGHT_PX.single
  const height = groups.length > 1 ? HEIGHT_PX.stacked : singleHeight
  const settings = { ...axis, ...marks, times, height, hiddenLines, zone: useShared(chosenZone), isDark }
  return (
    <>
      {groups.map((group) => (
        <Chart key={group[0]?.quantity} {...settings} lines={group} />
      ))}
      {hasUnfinishedPoint(settings) && <p class="note">{UNFINISHED_REMARK}</p>}
      {isCut && (
        <p class="note">
          Only the first {counted(lines.length, 'line')} are drawn.{hasAllRows && ' The table has all rows.'}
        </p>
      )}
      {undrawnCount > 0 && (
        <p class="note">The chart omits {counted(undrawnCount, 'line')} with values too large or too small to draw.</p>
      )}
      {mergedCount > 0 && (
        <p class="note">
          The chart omits {counted(mergedCount, 'value')}, because a line can show only one value per millisecond. The
          table has all of them.
        </p>
      )}
    </>
  )
}

function Chart(settings: PlotSettings & Marks): JSX.Element {
  const { lines, height, zone, isDark, threshold, description = 'The table has the values' } = settings
  const container = useRef<HTMLDivElement>(null)
  const latest = useRef(settings)
  latest.current = settings
  // Before the browser paints, so that a refresh does not flicker.
  useLayoutEffect(() => {
    const element = container.current
    if (!element) return undefined
    const onRange = latest.current.onRange && ((from: number, to: number): void => latest.current.onRange?.(from, to))
    const plot = drawPlot(element, { ...latest.current, lines, height, zone, isDark, threshold, onRange })
    const observer = new ResizeObserver(() => plot.setSize({ width: element.clientWidth, height }))
    observer.observe(element)
    return (): void => {
      observer.disconnect()
      plot.destroy()
    }
  }, [lines, height, zone, isDark, threshold])
  const label = `${counted(lines.length, 'line')} over time. ${description}.`
  return (
    <div
      ref={container}
      class="chart"
      role="img"
      onDblClick={settings.onReset}
      aria-label={label}
      style={{ minHeight: `${height}px` }}
    />
  )
}
