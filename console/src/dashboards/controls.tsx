/** The lists above a dashboard's cells. */
import type { JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { useAutoRefresh } from '../auto-refresh'
import { RangeSelect, REFRESH_INTERVALS, RefreshSelect, ZoneSelect } from '../explorer/time-controls'
import { type Range, rangeText } from '../influxql/range'
import { setZone } from '../time/zone'
import { choose, chooseVariable } from './address'
import type { QueryQueue } from './queries/queue'
import type { Choices, Outcome } from './queries/variables'

function VariableSelect({ name, outcome }: { name: string; outcome: Outcome<Choices> }): JSX.Element {
  const choices = 'ready' in outcome ? outcome.ready : undefined
  const all = choices?.all
  // A variable may have thousands of values.
  const options = useMemo(
    () =>
      all?.map(({ label }) => (
        <option key={label} value={label}>
          {label}
        </option>
      )),
    [all],
  )

  return (
    <label class="choose" title={'failure' in outcome ? outcome.failure : undefined}>
      <span>{name}</span>
      <select
        disabled={!choices}
        value={choices?.chosen.label ?? ''}
        onChange={(event) => chooseVariable(name, event.currentTarget.value)}
      >
        {options ?? <option value="">{'failure' in outcome ? 'No values' : 'Loading…'}</option>}
      </select>
    </label>
  )
}

/** Says once what is wrong with each variable, so that the cells need not repeat it. */
export function VariableNotices({ variables }: { variables: Map<string, Outcome<Choices>> }): JSX.Element {
  const notices = [...variables].flatMap(([name, outcome]) => {
    if ('failure' in outcome) return [outcome.failure]
    if (!('ready' in outcome) || outcome.ready.missingLabel === undefined) return []

    const { missingLabel, chosen } = outcome.ready
    return [`The variable “${name}” has no value “${missingLabel}”, so “${chosen.label}” is shown.`]
  })

  return (
    <div role="status">
      {[...new Set(notices)].map((notice) => (
        <p key={notice} class="doubtful lead variable-notice">
          {notice}
        </p>
      ))}
    </div>
  )
}

interface Props {
  variables: Map<string, Outcome<Choices>>
  range: Range
  /** Seconds between refreshes. */
  refresh?: string
  queue: QueryQueue
}

export function Controls({ variables, range, refresh = '', queue }: Props): JSX.Element {
  const isSlow = useAutoRefresh(REFRESH_INTERVALS.has(refresh) ? Number(refresh) : undefined, queue)

  return (
    <div class="tools settings dashboard-settings">
      {[...variables].map(([name, outcome]) => (
        <VariableSelect key={name} name={name} outcome={outcome} />
      ))}
      <RangeSelect range={range} isUsed onChange={(chosen) => choose({ range: rangeText(chosen) })} />
      <ZoneSelect onChange={setZone} />
      <RefreshSelect seconds={refresh} onChange={(seconds) => choose({ refresh: seconds })} />
      <button type="button" onClick={() => void queue.refresh()}>
        Refresh now
      </button>
      {isSlow && <span class="note">Still waiting for the node</span>}
    </div>
  )
}
