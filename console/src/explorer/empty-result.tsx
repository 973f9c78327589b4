import type { JSX } from 'preact'
import { rangeBounds, rangeText, usesRange } from '../influxql/range'
import { languageOf } from '../language'
import { useLoaded } from '../loaded'
import { useShared } from '../shared'
import { zone } from '../time/zone'
import { dataSpan, findInPolicies, type Source, type TimeSpan } from './lookup'
import { type Question, timeRange } from './question'
import { activeSelection } from './selection'
import type { Execution } from './session'
import { statementSource } from './statement-source'
import { rangeLabel } from './time-controls'

interface Props {
  execution: Execution
  onChoose(change: Question): void
}

/** When the measurement has points, or else which other retention policies have it. */
async function locatePoints(
  source: Source,
  field: string | undefined,
  signal: AbortSignal,
): Promise<{ span?: TimeSpan; others: Source[] }> {
  const span = await dataSpan(source, field, signal)
  const all = span ? [] : await findInPolicies(source, signal)
  return { span, others: all.filter(({ policy }) => policy !== source.policy) }
}

/** Says where the points are when a statement has found none. It stays silent if it cannot find out. */
export function EmptyResultHint({ execution: { question, startedAt }, onChoose }: Props): JSX.Element | null {
  const source = statementSource(question)
  const selection = activeSelection(question)
  const field = selection?.fields.length === 1 ? selection.fields[0]?.name : undefined
  const { value } = useLoaded(
    JSON.stringify([source, field]),
    async (signal) => source && locatePoints(source, field, signal),
  )
  const shownZone = useShared(zone)
  if (!source || !value) return null
  const { span, others } = value
  const bounds = usesRange(question.q ?? '', languageOf(question)) && rangeBounds(timeRange(question), startedAt)
  if (
    span &&
    bounds &&
    (span.from < bounds.from || span.to > Math.max(bounds.to, 'last' in timeRange(question) ? Date.now() : 0))
  ) {
    return (
      <p class="tools hint">
        “{source.measurement}” has points in the range {rangeLabel(span, shownZone)}.
        <button type="button" onClick={(): void => onChoose({ range: rangeText(span) })}>
          Show this range
        </button>
      </p>
    )
  }
  return (
    <>
      {others.map(({ policy }) => (
        <p key={policy} class="tools hint">
          “{source.measurement}” has points in{' '}
          {policy ? `the retention policy “${policy}”` : 'the default retention policy'}.
          {(selection || !source.namesPolicy) && (
            <button type="button" onClick={(): void => onChoose({ rp: policy })}>
              Use this policy
            </button>
          )}
        </p>
      ))}
    </>
  )
}
