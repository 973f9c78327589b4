import type { JSX } from 'preact'
import { type Range, rangeBounds, rangeText, usesVariable } from '../influxql/range'
import { holdsValues, statements } from '../influxql/statements'
import { languageOf } from '../language'
import { useLoaded } from '../loaded'
import { useShared } from '../shared'
import { zone } from '../time/zone'
import { ALL_TIME, findInPolicies, loadExtent, type Source, spanAround, type TimeSpan } from './lookup'
import { type QuerySpec, timeRange } from './query-spec'
import { activeSelection } from './selection'
import { statementSource } from './statement-source'
import { rangeLabel } from './time-controls'

interface Findings {
  hasPointsInRange: boolean
  hasEarlierPoints: boolean
  /** The range of all points, if the statement may have missed some of them. */
  widerSpan?: TimeSpan
  /** The measurement in other retention policies. */
  others: Source[]
}

async function locatePoints(source: Source, range: Range | undefined, signal: AbortSignal): Promise<Findings> {
  const wholeExtent = loadExtent(source, ALL_TIME, signal)
  const [whole, inRange, all] = await Promise.all([
    wholeExtent,
    range ? loadExtent(source, range, signal) : wholeExtent,
    findInPolicies(source, signal),
  ])
  // Even over all time, a grouping by time ends now.
  const isCutAtNow = range && rangeText(range) === rangeText(ALL_TIME) && whole && whole.last > Date.now()
  const isWider = isCutAtNow || whole?.first !== inRange?.first || whole?.last !== inRange?.last
  const bounds = range && rangeBounds(range, Date.now())
  return {
    hasPointsInRange: inRange !== undefined,
    hasEarlierPoints: whole !== undefined && bounds !== undefined && whole.first < bounds.from,
    widerSpan: whole && isWider ? spanAround(whole) : undefined,
    others: all.filter(({ policy }) => policy !== source.policy),
  }
}

/** Says where the points are when a statement has found none. It stays silent if it cannot find out. */
export function EmptyResultHint({
  spec,
  onChoose,
}: {
  spec: QuerySpec
  onChoose(change: QuerySpec): void
}): JSX.Element | null {
  const source = statementSource(spec)
  const range = usesVariable(spec.q ?? '', '$time', languageOf(spec)) ? timeRange(spec) : undefined
  const { value } = useLoaded(
    JSON.stringify([source, range]),
    async (signal) => source && locatePoints(source, range, signal),
  )
  const shownZone = useShared(zone)
  if (!source || !value) return null
  const { hasPointsInRange, hasEarlierPoints, widerSpan, others } = value
  const couldHoldValues = languageOf(spec) === 'influxql' && !statements(spec.q ?? '').some(holdsValues)
  const name = `“${source.measurement}”`
  return (
    <>
      {hasPointsInRange && (
        <p class="hint">
          {name} has points{range && ' in this time range'}, but none that the statement selects. Check its field names
          and conditions. Tag values take single quotes.
        </p>
      )}
      {hasEarlierPoints && couldHoldValues && (
        <p class="hint">
          {name} has points before this time range. If a sensor writes only when its value changes,{' '}
          {activeSelection(spec) ? 'set “Hold values”, which adds' : 'use'} <code>fill(hold, 7d)</code> with a function
          such as <code>mean</code> or <code>last</code>. Each value then lasts until the next point, for up to seven
          days.
        </p>
      )}
      {widerSpan && (
        <p class="tools hint">
          All points of {name} are in the range {rangeLabel(widerSpan, shownZone)}.
          <button type="button" onClick={(): void => onChoose({ range: rangeText(widerSpan) })}>
            Show this range
          </button>
        </p>
      )}
      {others.map(({ policy }) => (
        <p key={policy} class="tools hint">
          {name} has points in {policy ? `the retention policy “${policy}”` : 'the default retention policy'}.
          {(activeSelection(spec) || !source.namesPolicy) && (
            <button type="button" onClick={(): void => onChoose({ rp: policy })}>
              Use this policy
            </button>
          )}
        </p>
      ))}
    </>
  )
}
