import type { JSX } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { useDraft } from '../drafts'
import { identifier } from '../influxql/quote'
import { type ContinuousQuery, queryKey } from '../server/continuous'
import { askToChange } from './change'

/** An InfluxQL duration. Nothing else may pass, because the text becomes part of a statement. */
const DURATION_PATTERN = '([0-9]+[smhdw])+'

interface Props {
  query: ContinuousQuery
  onClose(): void
}

/** Asks how far back to compute a continuous query, and starts the backfill. */
export function BackfillForm({ query, onClose }: Props): JSX.Element {
  const { database, name } = query
  const [period, setPeriod] = useDraft(`backfill.period.${queryKey(query)}`, '')
  const input = useRef<HTMLInputElement>(null)
  useEffect(() => input.current?.focus(), [])
  const start = async (event: Event): Promise<void> => {
    event.preventDefault()
    const condition = period && ` WHERE time >= now() - ${period}`
    const statement = `BACKFILL CONTINUOUS QUERY ${identifier(name)} ON ${identifier(database)}${condition}`
    if (await askToChange('Start backfill', statement, { database })) onClose()
  }
  return (
    <form class="backfill" aria-label="Backfill" onSubmit={start}>
      <h2>
        Backfill {name} on {database}
      </h2>
      <p class="faint">
        Runs the query over past time ranges. The period needs a unit, for example 12h, 30d or 52w. Leave it empty to
        start at the oldest point.
      </p>
      <div class="tools">
        <label class="choose">
          <span>Period before now</span>
          <input
            ref={input}
            value={period}
            placeholder="such as 30d"
            pattern={DURATION_PATTERN}
            title="A duration such as 12h, 30d or 52w"
            size={12}
            onInput={(event): void => setPeriod(event.currentTarget.value.trim())}
          />
        </label>
        <button type="submit" class="primary">
          Start backfill…
        </button>
        <button type="button" onClick={onClose}>
          Cancel
        </button>
      </div>
    </form>
  )
}
