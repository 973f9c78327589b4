/** States as bars over time, one row for each series. */
import type { JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { counted, distance } from '../format'
import type { StateRow, States } from '../result/states'
import { useShared } from '../shared'
import { zone as chosenZone, DAY_MS, MINUTE_MS, wallClock } from '../time/zone'
import { useMedia } from './charts'
import { lineColour, type TimeAxis } from './plot'

/** The width of a row in the units of its drawing. */
const WIDTH = 1000
/** A door that was open for seconds must still be visible in a month. */
const MIN_BAR_WIDTH = 3
const MIN_LABELLED_WIDTH = 80
const MIN_SPAN_MS = 1000
/** These are grey, whichever other values there are. */
const RESTING_VALUES = ['false', 'off', 'closed', '0']

interface Bar {
  value: string
  from: number
  to: number
  left: number
  width: number
}

function barsOf({ changes }: StateRow, from: number, to: number, end: number): Bar[] {
  const x = (time: number): number => (WIDTH * (time - from)) / (to - from)

  const bars = changes.map(({ time, value }, index) => {
    const next = changes[index + 1]?.time ?? end
    const left = Math.min(Math.max(x(time), 0), WIDTH - MIN_BAR_WIDTH)
    return { value, from: time, to: next, left, width: Math.max(x(next) - left, MIN_BAR_WIDTH) }
  })
  return bars.filter((bar) => bar.from >= from || bar.to > from)
}

interface TrackProps {
  row: StateRow
  bars: Bar[]
  colours: Map<string, string>
  onPoint(bar?: Bar): void
}

function Track({ row: { label, silentSince }, bars, colours, onPoint }: TrackProps): JSX.Element {
  const outline = (value: string): string =>
    bars
      .filter((bar) => bar.value === value)
      .map(({ left, width }) => `M${left.toFixed(2)} 0h${width.toFixed(2)}v1h-${width.toFixed(2)}z`)
      .join('')
  const point = ({ currentTarget, clientX }: PointerEvent): void => {
    const area = (currentTarget as HTMLElement).getBoundingClientRect()
    const x = (WIDTH * (clientX - area.left)) / area.width
    const under = bars.filter(({ left, width }) => left <= x && x <= left + width)
    onPoint(under.sort((a, b) => a.width - b.width)[0])
  }

  const age = silentSince === undefined ? '' : `, as of ${distance(silentSince)}`
  const description = `${label || 'States'}: ${counted(bars.length - 1, 'change')}, and last ${bars.at(-1)?.value}`
  return (
    <div class={age ? 'state-track silent' : 'state-track'} onPointerMove={point} onPointerDown={point}>
      <svg viewBox={`0 0 ${WIDTH} 1`} preserveAspectRatio="none" role="img" aria-label={description + age}>
        {[...colours].map(([value, fill]) => (
          <path key={value} d={outline(value)} style={{ fill }} />
        ))}
      </svg>
      {bars
        .filter(({ width }) => width >= MIN_LABELLED_WIDTH)
        .map(({ value, left, width }) => (
          <span key={left} style={{ left: `${(100 * left) / WIDTH}%`, width: `${(100 * width) / WIDTH}%` }}>
            {value + age}
          </span>
        ))}
    </div>
  )
}

/** The resting values come first, so that short events are drawn over them. After ten hues, the colours get paler. */
function coloursOf(values: string[], isDark: boolean): Map<string, string> {
  const resting = values.filter((value) => RESTING_VALUES.includes(value))
  const others = values.filter((value) => !resting.includes(value))

  return new Map([
    ...resting.map((value): [string, string] => [value, 'var(--line)']),
    ...others.map((value, rank): [string, string] => [
      value,
      `color-mix(in oklab, ${lineColour(rank, isDark)} ${55 - 15 * Math.floor(rank / 10)}%, var(--ground))`,
    ]),
  ])
}

interface Props extends Pick<TimeAxis, 'span' | 'knownUntil'> {
  states: States
  /** Whether points before the span only give the states with which it begins. */
  startsWithSpan?: boolean
}

export function StateChart({ states, span, startsWithSpan, knownUntil }: Props): JSX.Element {
  const zone = useShared(chosenZone)
  const isDark = useMedia('(prefers-color-scheme: dark)')
  const colours = useMemo(() => coloursOf(states.values, isDark), [states, isDark])
  const [pointed, setPointed] = useState<Bar>()

  const end = Math.max(states.to, knownUntil ?? states.to)
  const from = span && startsWithSpan ? span.from : Math.min(states.from, span?.from ?? states.from)
  const to = Math.max(end, span?.to ?? end, from + MIN_SPAN_MS)
  const clock = (time: number): string => wallClock(time, zone).replace(/(:00)?\.\d+$/, '')
  const endText = (time: number): string => clock(to - from < DAY_MS ? time : time - (time % MINUTE_MS))

  // The rows may have thousands of bars, and must not be drawn again at each move of the pointer.
  const rows = useMemo(
    () =>
      states.rows.map((row) => (
        <div key={row} class="state-row">
          <small title={row.label}>{row.label}</small>
          <Track row={row} bars={barsOf(row, from, to, end)} colours={colours} onPoint={setPointed} />
        </div>
      )),
    [states, colours, from, to, end],
  )

  // Many rows scroll in a cell, which needs the keyboard focus.
  const focus = { tabIndex: 0 }
  return (
    <div class="states" onPointerLeave={({ pointerType }) => pointerType !== 'touch' && setPointed(undefined)}>
      <div class="state-rows" style={{ '--rows': rows.length }} {...focus}>
        {rows}
        <p class="state-ends">
          <span>{endText(from)}</span>
          <span>{endText(to)}</span>
        </p>
      </div>
      <p class="state-legend">
        {[...colours].map(([value, colour]) => (
          <span key={value} style={{ '--colour': colour }}>
            {value}
          </span>
        ))}
      </p>
      <p class="state-reading">{pointed && `${pointed.value} from ${clock(pointed.from)} to ${clock(pointed.to)}`}</p>
      {states.isCut && <p class="note">Only the first {states.rows.length} series are drawn.</p>}
    </div>
  )
}
