import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { type Range, rangeOf, rangeText } from '../influxql/range'
import { Modal } from '../parts/modal'
import { Problem } from '../parts/problem'
import { useShared } from '../shared'
import { isKnownZone, PERIODS, periodBounds } from '../time/calendar'
import { editableTime, parseRange } from '../time/parse'
import { type Zone, zone, zoneName } from '../time/zone'

const RANGES = new Map<string, string>([
  ['5m', 'Last 5 minutes'],
  ['15m', 'Last 15 minutes'],
  ['1h', 'Last hour'],
  ['6h', 'Last 6 hours'],
  ['24h', 'Last 24 hours'],
  ['7d', 'Last 7 days'],
  ['30d', 'Last 30 days'],
  ['90d', 'Last 90 days'],
  ['365d', 'Last year'],
  ...Object.entries(PERIODS).map(([name, { label }]): [string, string] => [name, label]),
  ['all', 'All time'],
])
const CUSTOM = 'custom'

/** Labels by number of seconds. */
export const REFRESH_INTERVALS = new Map([
  ['1', '1 s'],
  ['5', '5 s'],
  ['10', '10 s'],
  ['30', '30 s'],
  ['60', '1 min'],
  ['300', '5 min'],
])

export function rangeLabel(range: Range, zone: Zone): string {
  if ('period' in range) return PERIODS[range.period].label
  if ('last' in range) return RANGES.get(range.last) ?? `Last ${range.last}`
  return `${editableTime(range.from, zone)} – ${editableTime(range.to, zone)}`
}

interface RangeProps {
  range: Range
  onChange(range: Range): void
}

/** `isUsed` says whether the statement has the variables that stand for the range. */
export function RangeSelect({ range, isUsed, onChange }: RangeProps & { isUsed: boolean }): JSX.Element {
  const [isEditing, setEditing] = useState(false)
  const label = rangeLabel(range, useShared(zone))
  const value = rangeText(range)
  const note = isUsed ? undefined : 'The statement ignores this range. Add WHERE $time to use it.'
  const choose = (select: HTMLSelectElement): void => {
    const chosen = rangeOf(select.value)
    select.value = value
    if (chosen) onChange(chosen)
    else setEditing(true)
  }
  return (
    <>
      <label class={`choose ${isUsed ? '' : 'idle'}`} title={note ?? label}>
        <span>Time range</span>
        <select value={value} aria-description={note} onChange={(event): void => choose(event.currentTarget)}>
          {!RANGES.has(value) && <option value={value}>{label}</option>}
          {[...RANGES].map(([last, name]) => (
            <option key={last} value={last}>
              {name}
            </option>
          ))}
          <option value={CUSTOM}>Custom…</option>
        </select>
      </label>
      {isEditing && <RangeDialog range={range} onChange={onChange} onClose={(): void => setEditing(false)} />}
    </>
  )
}

function editableEnds(range: Range): [string, string] {
  if ('period' in range) return editableEnds(periodBounds(range.period, range.timeZone, Date.now()))
  if ('from' in range) return [editableTime(range.from, zone.value), editableTime(range.to, zone.value)]
  return [range.last === 'all' ? '' : `now-${range.last}`, 'now']
}

function RangeDialog({ range, onChange, onClose }: RangeProps & { onClose(): void }): JSX.Element {
  const [[from, to], setEnds] = useState(() => editableEnds(range))
  const [error, setError] = useState<Error>()
  const apply = (event: Event): void => {
    event.preventDefault()
    try {
      onChange(parseRange(from, to, zone.value, Date.now()))
      onClose()
    } catch (error) {
      setError(error as Error)
    }
  }
  return (
    <Modal title="Custom time range" onClose={onClose}>
      <form class="stack" onSubmit={apply}>
        <label>
          From
          <input required autofocus value={from} onInput={(event): void => setEnds([event.currentTarget.value, to])} />
        </label>
        <label>
          To (exclusive)
          <input required value={to} onInput={(event): void => setEnds([from, event.currentTarget.value])} />
        </label>
        <p class="note">
          For example <code>2026-01-31</code>, <code>2026-01-31 14:30</code>, <code>now-3h</code> or <code>now</code>.
          Times without an offset are in {zoneName(zone.value)}.
        </p>
        <Problem error={error} />
        <footer>
          <button type="submit" class="primary">
            Apply
          </button>
        </footer>
      </form>
    </Modal>
  )
}

export function ZoneSelect({ onChange }: { onChange(zone: Zone): void }): JSX.Element {
  const value = useShared(zone)
  return (
    <label class="choose" title={zoneName(value)}>
      <span>Time zone</span>
      <select value={value} onChange={(event): void => onChange(event.currentTarget.value as Zone)}>
        <option value="local">Local</option>
        <option value="utc">UTC</option>
      </select>
    </label>
  )
}

interface ZoneNoticeProps {
  range: Range
  /** The time zone that the page's address names. */
  linkedZone?: string
  onChange(zone: Zone): void
}

/** Says so if a link's zone gives a range other times than the viewer's zone would, or if that zone is unknown. */
export function ZoneNotice({ range, linkedZone, onChange }: ZoneNoticeProps): JSX.Element | null {
  const own = useShared(zone)
  if (!('period' in range)) return null

  if (linkedZone && !isKnownZone(linkedZone)) {
    return (
      <p class="note lead">
        This browser does not know the time zone “{linkedZone}”, so {range.timeZone} is used.
      </p>
    )
  }

  const now = Date.now()
  const linked = periodBounds(range.period, range.timeZone, now)
  const local = periodBounds(range.period, zoneName(own), now)
  if (linked.from === local.from && linked.to === local.to) return null

  return (
    <p class="note lead" role="status">
      “{rangeLabel(range, own)}” follows the days of {range.timeZone}, as the link says. Times are shown in{' '}
      {zoneName(own)}.{' '}
      <button type="button" onClick={(): void => onChange(own)}>
        Use my zone
      </button>
    </p>
  )
}

export function RefreshSelect({
  seconds = '',
  onChange,
}: {
  seconds?: string
  onChange(seconds: string): void
}): JSX.Element {
  return (
    <label class="choose">
      <span>Refresh</span>
      <select
        value={REFRESH_INTERVALS.has(seconds) ? seconds : ''}
        onChange={(event): void => onChange(event.currentTarget.value)}
      >
        <option value="">Off</option>
        {[...REFRESH_INTERVALS].map(([value, label]) => (
          <option key={value} value={value}>
            {label}
          </option>
        ))}
      </select>
    </label>
  )
}
