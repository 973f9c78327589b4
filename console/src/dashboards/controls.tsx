/** The lists above a dashboard's cells. */
import type { JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { useAutoRefresh } from '../auto-refresh'
import { RangeSelect, REFRESH_INTERVALS, RefreshSelect, ZoneNotice, ZoneSelect } from '../explorer/time-controls'
import type { Range } from '../influxql/range'
import { choose, chooseVariable, pickRange, pickZone } from './address'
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
function VariableNotices({ variables }: { variables: Map<string, Outcome<Choices>> }): JSX.Element {
  const failures = [...variables.values()].flatMap((outcome) => ('failure' in outcome ? [outcome.failure] : []))
  const replaced = [...variables].flatMap(([name, outcome]) =>
    'ready' in outcome && outcome.ready.missingLabel !== undefined ? [{ name, ...outcome.ready }] : [],
  )

  return (
    <div role="status">
      {[...new Set(failures)].map((failure) => (
        <p key={failure} class="doubtful lead variable-notice">
          {failure}
        </p>
      ))}
      {replaced.map(({ name, missingLabel, chosen }) => (
        <p key={name} class="doubtful lead variable-notice">
          The variable “{name}” has no value “{missingLabel}”, so “{chosen.label}” is shown.{' '}
          <button type="button" onClick={() => chooseVariable(name, chosen.label)}>
            Keep it
          </button>
        </p>
      ))}
    </div>
  )
}

interface Props {
  variables: Map<string, Outcome<Choices>>
  range: Range
  /** The time zone that the page's address names. */
  linkedZone?: string
  /** Seconds between refreshes. */
  refresh?: string
  queue: QueryQueue
}

export function Controls({ variables, range, linkedZone, refresh = '', queue }: Props): JSX.Element {
  const isSlow = useAutoRefresh(REFRESH_INTERVALS.has(refresh) ? Number(refresh) : undefined, queue)

  return (
    <>
      <div class="tools settings dashboard-settings">
        {[...variables].map(([name, outcome]) => (
          <VariableSelect key={name} name={name} outcome={outcome} />
        ))}
        <RangeSelect range={range} isUsed onChange={pickRange} />
        <div class="foldable">
          <ZoneSelect onChange={pickZone} />
          <RefreshSelect seconds={refresh} onChange={(seconds) => choose({ refresh: seconds || 'off' })} />
          <button type="button" onClick={() => void queue.refresh()}>
            Refresh now
          </button>
        </div>
        {isSlow && <span class="note">Still waiting for the node</span>}
      </div>
      <ZoneNotice range={range} linkedZone={linkedZone} onChange={pickZone} />
      <VariableNotices variables={variables} />
    </>
  )
}
