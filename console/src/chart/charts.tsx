import type { JSX } from 'preact'
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import { counted } from '../format'
import type { Lines } from '../result/lines'
import { useShared } from '../shared'
import { zone as chosenZone } from '../time/zone'
import { groupByScale, isDrawable } from './layout'
import { drawPlot, type PlotSettings, type TimeAxis } from './plot'

const HEIGHT_PX = { single: 320, stacked: 200 }

function useDarkMode(): boolean {
  const media = useMemo(() => matchMedia('(prefers-color-scheme: dark)'), [])
  const [isDark, setDark] = useState(media.matches)
  useEffect(() => {
    const update = (): void => setDark(media.matches)
    media.addEventListener('change', update)
    return (): void => media.removeEventListener('change', update)
  }, [media])
  return isDark
}

/** The charts of one result, with notes on what they leave out. */
export function Charts({
  lines: { times, lines, isCut, mergedCount },
  axis,
  hasAllRows,
}: {
  lines: Lines
  axis: TimeAxis
  /** Whether the table below has the whole result. */
  hasAllRows: boolean
}): JSX.Element {
  const groups = useMemo(() => groupByScale(lines.filter(isDrawable)), [lines])
  const undrawnCount = lines.length - groups.flat().length
  const hiddenLines = useMemo(() => new Set<string>(), [])
  const height = groups.length > 1 ? HEIGHT_PX.stacked : HEIGHT_PX.single
  const settings = { ...axis, times, height, hiddenLines, zone: useShared(chosenZone), isDark: useDarkMode() }
  return (
    <>
      {groups.map((group) => (
        <Chart key={group[0]?.quantity} {...settings} lines={group} />
      ))}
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

function Chart(settings: PlotSettings): JSX.Element {
  const { lines, height, zone, isDark } = settings
  const container = useRef<HTMLDivElement>(null)
  const latest = useRef(settings)
  latest.current = settings
  // Before the browser paints, so that a refresh does not flicker.
  useLayoutEffect(() => {
    const element = container.current
    if (!element) return undefined
    const onRange = latest.current.onRange && ((from: number, to: number): void => latest.current.onRange?.(from, to))
    const plot = drawPlot(element, { ...latest.current, lines, height, zone, isDark, onRange })
    const observer = new ResizeObserver(() => plot.setSize({ width: element.clientWidth, height }))
    observer.observe(element)
    return (): void => {
      observer.disconnect()
      plot.destroy()
    }
  }, [lines, height, zone, isDark])
  const label = `${counted(lines.length, 'line')} over time. The table has the values.`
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
