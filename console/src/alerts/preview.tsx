import type { JSX } from 'preact'
import { Charts } from '../chart/charts'
import { count, counted, duration } from '../format'
import { typingRests, useLoaded } from '../loaded'
import { Loading } from '../parts/list'
import { Problem } from '../parts/problem'
import { DAY_MS } from '../time/zone'
import { conditionProblem, conditionText, type Definition, filtersProblem, isDuration, thresholdOf } from './definition'
import { quotedNames } from './ignored-tags'
import { groupBySubject, type LatestPoint, simultaneousTags, subjectMeetsCondition, suspiciousAge } from './latest'
import { loadExtremes, loadLatest, PREVIEW_LINES } from './matches'

const watchedKey = ({ database, policy, measurement, field, filters }: Definition): string =>
  JSON.stringify([database, policy, measurement, field, filters])

function Matches({ definition, subjects }: { definition: Definition; subjects: LatestPoint[][] }): JSX.Element {
  if (!subjects.length) {
    return (
      <p class="verdict doubtful">
        No series matches with a point in the last {definition.forget}. The alert begins to watch a series with its next
        point. If your sensor writes only when its value changes, choose a longer “Forget after” under “Timing”, such as
        365d.
      </p>
    )
  }

  const now = Date.now()
  const met = subjects.filter((group) => subjectMeetsCondition(definition, group, now)).length
  const condition = met > 1 ? conditionText(definition).replace('is', 'are') : conditionText(definition)
  return (
    <p>
      <strong>{counted(subjects.length, 'series matches', 'series match')}.</strong>{' '}
      {!conditionProblem(definition) && `Right now, ${met ? count(met) : 'none'} ${condition}.`}
    </p>
  )
}

function SimultaneousWarning({ tags }: { tags: string[] }): JSX.Element | null {
  if (!tags.length) return null
  return (
    <p class="verdict doubtful">
      Series that differ in {quotedNames(tags)} have points at the same time. The alert counts them as one, so a healthy
      one can hide the trouble of another. If they are different things, stop ignoring the tag that tells them apart.
    </p>
  )
}

function LatePointsHint({ definition, latest }: { definition: Definition; latest: LatestPoint[] }): JSX.Element | null {
  const age = suspiciousAge(definition, latest, Date.now())
  if (age === undefined) return null

  const isSilent = definition.condition === 'silent'
  const risk = isSilent ? 'takes the series for silent' : 'reports short episodes only after they have ended'
  const setting = isSilent ? 'For at least' : 'Forget after'
  return (
    <p class="note">
      The newest point is {duration(age)} old. If points always arrive that late, the alert {risk}. In that case, set
      “Offset” under “Timing” to their delay. Every message then comes that much later. If the sensor instead writes
      only when its value changes, keep the offset, and make “{setting}” longer than its longest pause.
    </p>
  )
}

interface LastDayProps {
  definition: Definition
  /** The tags that are not ignored. */
  subjectTags: string[]
  seriesCount: number
}

function LastDay({ definition, subjectTags, seriesCount }: LastDayProps): JSX.Element {
  const selector = definition.condition === 'below' ? 'min' : 'max'
  const { value, error } = useLoaded(
    watchedKey(definition) + JSON.stringify([subjectTags, selector]),
    async (signal) => ({
      lines: await loadExtremes(definition, subjectTags, selector, signal),
      span: { from: Date.now() - DAY_MS, to: Date.now() },
    }),
  )
  if (!value) return error ? <Problem error={error} /> : <Loading />
  if (!value.lines) return <p class="note">There are no points in the last day.</p>

  const [quantity, extreme] = selector === 'max' ? ['maximum', 'highest'] : ['minimum', 'lowest']
  const caption = `The ${quantity} of every 5 minutes in the last day`
  return (
    <>
      <Charts
        lines={value.lines}
        axis={{ span: value.span }}
        threshold={thresholdOf(definition)}
        description={caption}
        hasAllRows={false}
      />
      <p class="note">
        {caption}
        {seriesCount > PREVIEW_LINES && `, for the ${PREVIEW_LINES} ${extreme} series`}.
      </p>
    </>
  )
}

function LoadedPreview({ definition }: { definition: Definition }): JSX.Element {
  const { value: latest, error } = useLoaded(watchedKey(definition) + definition.forget, async (signal) => {
    await typingRests()
    return loadLatest(definition, signal)
  })
  if (!latest) return error ? <Problem error={error} /> : <Loading />

  const { ignoredTags = [] } = definition
  const subjects = groupBySubject(latest, ignoredTags)
  const subjectTags = Object.keys(latest[0]?.tags ?? {}).filter((tag) => !ignoredTags.includes(tag))
  const hasChart = latest.length > 0 && definition.valueType === 'number'
  return (
    <>
      <Matches definition={definition} subjects={subjects} />
      <SimultaneousWarning tags={simultaneousTags(subjects)} />
      <LatePointsHint definition={definition} latest={latest} />
      {hasChart && <LastDay definition={definition} subjectTags={subjectTags} seriesCount={subjects.length} />}
    </>
  )
}

/** How many series an alert would watch, and their last day beside its threshold. */
export function Preview({ definition }: { definition: Definition }): JSX.Element {
  const problem = filtersProblem(definition)
  return (
    <section class="alert-preview" aria-label="Preview">
      {problem && <p class="verdict doubtful">{problem}</p>}
      {!definition.field && <p class="faint">Choose a measurement to see its last day.</p>}
      {definition.field && !problem && isDuration(definition.forget) && <LoadedPreview definition={definition} />}
    </section>
  )
}
