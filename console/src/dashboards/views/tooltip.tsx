/** The time and the values under the pointer. */
import { createPortal, type JSX } from 'preact'
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import type uPlot from 'uplot'
import { barSpans } from '../../chart/bar-paths'
import { legendValue } from '../../chart/labels'
import { lineColour, lineParts, type PlotSettings, rankOf } from '../../chart/plot'
import { counted, px } from '../../format'
import { wallClock } from '../../time/zone'
import { readingsAt } from './readings'

/** On a phone, more rows would cover the chart. */
const ROWS_MAX = { mouse: 10, touch: 3 }
const SCREEN_MARGIN_PX = 4
/** The distance from a mouse's pointer, and from a finger, which covers more. */
const OFFSET_PX = { mouse: 14, touch: 40 }

export interface DrawnPlot {
  plot: uPlot
  settings: PlotSettings
}

interface Pointer {
  x: number
  y: number
  isTouch: boolean
}

/** Where the pointer is, if it is over the element. A touch counts until the next touch elsewhere, or until the page scrolls. */
function usePointer(element: { current: HTMLElement | null }): Pointer | undefined {
  const [pointer, setPointer] = useState<Pointer>()

  useEffect(() => {
    const follow = ({ target, clientX, clientY, pointerType }: PointerEvent): void => {
      const isOver = target instanceof Node && element.current?.contains(target)
      setPointer(isOver ? { x: clientX, y: clientY, isTouch: pointerType === 'touch' } : undefined)
    }
    const leave = ({ pointerType }: PointerEvent): void => {
      if (pointerType !== 'touch') setPointer(undefined)
    }

    const leaving = new AbortController()
    const { signal } = leaving
    element.current?.addEventListener('pointermove', follow, { signal })
    element.current?.addEventListener('pointerleave', leave, { signal })
    addEventListener('pointerdown', follow, { signal })
    addEventListener('scroll', () => setPointer(undefined), { signal })
    return () => leaving.abort()
  }, [element])

  return pointer
}

/** Puts the tooltip beside the pointer, on a side where the screen has room. A finger gets it above itself. */
function place(tooltip: HTMLElement, { x, y, isTouch }: Pointer): void {
  const { offsetWidth: width, offsetHeight: height } = tooltip
  const { clientWidth, clientHeight } = document.documentElement
  const offset = isTouch ? OFFSET_PX.touch : OFFSET_PX.mouse
  const onScreen = (start: number, room: number): string =>
    px(Math.max(SCREEN_MARGIN_PX, Math.min(start, room - SCREEN_MARGIN_PX)))

  const isLeft = x + offset + width > clientWidth
  const isAbove = isTouch ? y > offset + height : y + offset + height > clientHeight
  tooltip.style.left = onScreen(isLeft ? x - offset - width : x + offset, clientWidth - width)
  tooltip.style.top = onScreen(isAbove ? y - offset - height : y + offset, clientHeight - height)
}

function Values({ drawn: { plot, settings }, pointer }: { drawn: DrawnPlot; pointer: Pointer }): JSX.Element | null {
  const { times, lines, hiddenLines, isStepped = false, isDark, zone, valueText = legendValue } = settings
  const element = useRef<HTMLDivElement>(null)
  const parts = useMemo(() => lines.map(({ values }) => lineParts(settings, values)), [settings])
  const bars = useMemo(() => (settings.hasBars ? barSpans(settings) : []), [settings])
  useLayoutEffect(() => {
    if (element.current) place(element.current, pointer)
  })

  const area = plot.over.getBoundingClientRect()
  const isInside =
    area.left <= pointer.x && pointer.x <= area.right && area.top <= pointer.y && pointer.y <= area.bottom
  const shown = lines.map(({ label, values, isOnRightAxis }, line) => ({
    values,
    hasBars: settings.hasBars && !isOnRightAxis,
    parts: hiddenLines.has(label) ? [] : (parts[line] ?? []),
  }))
  const readings =
    isInside && readingsAt(times, shown, Math.round(plot.posToVal(pointer.x - area.left, 'x')), isStepped, bars)
  if (!readings) return null

  // The plot's own data has the heights of a stack.
  const distance = ({ line, point }: { line: number; point: number }): number =>
    Math.abs(
      area.top + plot.valToPos(plot.data[line + 1]?.[point] ?? 0, plot.series[line + 1]?.scale ?? 'y') - pointer.y,
    )
  const rowsMax = pointer.isTouch ? ROWS_MAX.touch : ROWS_MAX.mouse
  const nearest = [...readings.points].sort((a, b) => distance(a) - distance(b)).slice(0, rowsMax)
  const omittedCount = readings.points.length - nearest.length

  return (
    <div ref={element} class="chart-tooltip" role="tooltip">
      <p class="faint">{wallClock(readings.time, zone).replace(/\.000$/, '')}</p>
      {nearest.map(({ line, point, isExact }) => (
        <p key={line} style={{ '--colour': lineColour(rankOf(settings, line), isDark) }}>
          <span>{lines[line]?.label}</span>
          <b>
            {!isExact && '≈ '}
            {valueText(lines[line]?.values[point] ?? 0, lines[line]?.isOnRightAxis)}
          </b>
        </p>
      ))}
      {omittedCount > 0 && <p class="faint">and {counted(omittedCount, 'more line')}</p>}
    </div>
  )
}

/** The tooltip lies outside its cell, which would cut it off. It outlives the plot, which each refresh replaces. */
export function Tooltip({
  chart,
  drawn,
}: {
  chart: { current: HTMLElement | null }
  drawn?: DrawnPlot
}): JSX.Element | null {
  const pointer = usePointer(chart)
  return pointer && drawn ? createPortal(<Values drawn={drawn} pointer={pointer} />, document.body) : null
}
