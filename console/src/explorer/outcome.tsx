import type { JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { TimeAxis } from '../chart/plot'
import { moment } from '../format'
import { rangeBounds, rangeText, usesRange } from '../influxql/range'
import { tokens } from '../influxql/tokens'
import { languageOf } from '../language'
import { Results } from '../parts/results'
import type { Progress } from '../result/run'
import { RequestError } from '../server/request'
import { useShared } from '../shared'
import { zone } from '../time/zone'
import { EmptyResultHint } from './empty-result'
import { timeRange } from './question'
import type { Execution, QuerySession } from './session'
import { REFRESH_INTERVALS } from './time-controls'

interface Props {
  session: QuerySession
  execution: Execution
  /** Seconds between automatic runs. */
  refresh?: string
}

/** The error of the request, or of the first statement that failed. */
export const failureMessage = ({ error, results }: Progress): string | undefined =>
  error?.message ?? results.find((result) => result.error)?.error

/** Calls `refresh` each time that `seconds` have passed since the last call ended. Pauses while the tab is hidden. */
function useAutoRefresh(seconds: number | undefined, session: QuerySession): void {
  const [isHidden, setHidden] = useState(document.hidden)
  useEffect(() => {
    const update = (): void => setHidden(document.hidden)
    document.addEventListener('visibilitychange', update)
    return (): void => document.removeEventListener('visibilitychange', update)
  }, [])
  useEffect(() => {
    if (!seconds || isHidden) return undefined
    let isActive = true
    const tick = async (): Promise<void> => {
      if (isActive) await session.refresh()
      if (isActive) setTimeout(tick, 1000 * seconds)
    }
    setTimeout(tick, 1000 * seconds)
    return (): void => {
      isActive = false
    }
  }, [seconds, isHidden, session])
}

function timeAxis({ question, startedAt }: Execution, session: QuerySession): TimeAxis {
  const variables = tokens(question.q ?? '', languageOf(question)).map(({ text }) => text)
  if (!usesRange(question.q ?? '', languageOf(question))) return {}
  const fillsRange = variables.includes('$time') && variables.includes('$interval')
  return {
    span: fillsRange ? rangeBounds(timeRange(question), startedAt) : undefined,
    onRange: (from, to): void => void session.choose({ range: rangeText({ from, to }) }),
  }
}

/** The results of an execution, refreshed if the user has asked for it. */
export function Outcome({ session, execution, refresh = '' }: Props): JSX.Element {
  const { run, startedAt } = execution
  const progress = useShared(run.progress)
  useShared(zone)
  const { state, error, rows } = progress
  // After a declined sign-in, each refresh would open the form again.
  const isSignedOut = error instanceof RequestError && error.status === 401
  const canRefresh = !run.isConfirmed && (state === 'done' || state === 'failed') && !isSignedOut
  const isWanted = REFRESH_INTERVALS.has(refresh)
  useAutoRefresh(isWanted && canRefresh ? Number(refresh) : undefined, session)
  const isPaused = isWanted && !canRefresh && state !== 'running'
  const isEmpty = state === 'done' && rows === 0 && !run.isConfirmed && !failureMessage(progress)
  return (
    <>
      <Results
        run={run}
        axis={timeAxis(execution, session)}
        remark={`Ran at ${moment(startedAt)}${isPaused ? '; refresh is paused' : ''}`}
      />
      {isEmpty && <EmptyResultHint execution={execution} onChoose={(change): void => void session.choose(change)} />}
    </>
  )
}
