import type { JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { newAlertParameters } from '../alerts/from-query'
import { useAutoRefresh } from '../auto-refresh'
import type { TimeAxis } from '../chart/plot'
import { type ChartScope, chartScope } from '../correction/chart-scope'
import { DeleteHint } from '../correction/delete-hint'
import { ReadingPicker } from '../correction/picker'
import { AddToDashboardButton } from '../dashboards/add-dialog'
import { moment } from '../format'
import { rangeBounds, rangeText, timeBuckets, usesVariable } from '../influxql/range'
import { languageOf } from '../language'
import { Results } from '../parts/results'
import type { Progress } from '../result/run'
import { hasLimit } from '../result/states'
import { link } from '../route'
import { useAccess } from '../server/access'
import { hasStatus } from '../server/request'
import { useShared } from '../shared'
import { zone } from '../time/zone'
import { EmptyResultHint } from './empty-result'
import type { QuerySpec } from './query-spec'
import type { Execution, QuerySession } from './session'
import { REFRESH_INTERVALS } from './time-controls'
import { likelyLanguage } from './wrong-language'

interface Props {
  session: QuerySession
  execution: Execution
  /** Seconds between automatic runs. */
  refresh?: string
  editorText: string
}

/** The error of the request, or of the first statement that failed. */
export const failureMessage = ({ error, results }: Progress): string | undefined =>
  error?.message ?? results.find((result) => result.error)?.error

function timeAxis({ spec, range, startedAt }: Execution, session: QuerySession): TimeAxis {
  const uses = (variable: '$time' | '$interval'): boolean => usesVariable(spec.q ?? '', variable, languageOf(spec))
  if (!uses('$time')) return {}
  return {
    span: uses('$interval') ? rangeBounds(range, startedAt) : undefined,
    knownUntil: hasLimit(spec.q ?? '')
      ? undefined
      : Math.min(rangeBounds(range, startedAt)?.to ?? startedAt, startedAt),
    buckets: timeBuckets(spec.q ?? '', range, languageOf(spec), startedAt),
    onRange: (from, to): void => void session.zoomIn(rangeText({ from, to })),
    onReset: (): void => void session.zoomOut(),
  }
}

function LanguageHint({ session, execution, editorText }: Props): JSX.Element | null {
  const { spec, run } = execution
  const message = useShared(run.progress).error?.message
  const isCurrent = languageOf(spec) === 'influxql' && editorText === spec.q
  const lang = isCurrent && message && likelyLanguage(editorText, message)
  if (!lang) return null

  const name = lang === 'flux' ? 'Flux' : 'SQL'
  return (
    <p class="tools hint">
      This looks like {name}, but the language is set to InfluxQL.
      <button type="button" onClick={(): void => void session.choose({ lang })}>
        Run as {name}
      </button>
    </p>
  )
}

function AlertLink({ spec }: { spec: QuerySpec }): JSX.Element | null {
  const { tasks } = useAccess()
  const parameters = newAlertParameters(spec)
  if (!tasks.read || !tasks.write || !parameters.measurement) return null
  return (
    <a class="button" href={link('alerts', parameters)}>
      Alert on this…
    </a>
  )
}

function RemoveButton({
  execution,
  onOpen,
}: {
  execution: Execution
  onOpen(scope: ChartScope): void
}): JSX.Element | null {
  const { spec, range, run } = execution
  const [result] = useShared(run.progress).results
  const scope = useMemo(() => result && chartScope(spec, range, result.table), [spec, range, result])
  if (!scope) return null
  return (
    <button type="button" onClick={(): void => onOpen(scope)}>
      Remove readings…
    </button>
  )
}

/** The results of an execution, refreshed if the user has asked for it. */
export function Outcome({ session, execution, refresh = '', editorText }: Props): JSX.Element {
  const { run, startedAt } = execution
  const progress = useShared(run.progress)
  const { isAdmin } = useAccess()
  // The dialog keeps its scope while a refresh replaces the results.
  const [pickerScope, setPickerScope] = useState<ChartScope>()
  useShared(zone)
  const { state, error, rows } = progress
  // After a declined sign-in, each refresh would open the form again.
  const isSignedOut = hasStatus(error, 401)
  const canRefresh = !run.isConfirmed && (state === 'done' || state === 'failed') && !isSignedOut
  const isWanted = REFRESH_INTERVALS.has(refresh)
  const isSlow = useAutoRefresh(isWanted && canRefresh ? Number(refresh) : undefined, session)
  const isPaused = isWanted && !canRefresh && state !== 'running'
  const isEmpty = state === 'done' && rows === 0 && !run.isConfirmed && !failureMessage(progress)
  const remarks = [
    `Ran at ${moment(startedAt)}`,
    editorText !== execution.editorText && 'the text was edited since',
    isPaused && 'refresh is paused',
    isSlow && 'still waiting for the next result',
  ]
  return (
    <>
      <Results
        run={run}
        axis={timeAxis(execution, session)}
        remark={remarks.filter(Boolean).join('; ')}
        actions={
          <>
            <AddToDashboardButton execution={execution} />
            <AlertLink spec={execution.spec} />
            {isAdmin && <RemoveButton execution={execution} onOpen={setPickerScope} />}
          </>
        }
      />
      {pickerScope && (
        <ReadingPicker
          scope={pickerScope}
          onChange={(): void => void session.refresh()}
          onClose={(): void => setPickerScope(undefined)}
        />
      )}
      <DeleteHint run={run} />
      <LanguageHint session={session} execution={execution} editorText={editorText} />
      {isEmpty && <EmptyResultHint spec={execution.spec} onChoose={(change): void => void session.choose(change)} />}
    </>
  )
}
