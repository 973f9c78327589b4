/** The cells of a display, which refresh themselves and say when they are old. */
import type { JSX } from 'preact'
import { useEffect, useMemo, useState } from 'preact/hooks'
import { useAutoRefresh } from '../auto-refresh'
import { chosenLabels, chosenRange } from '../dashboards/address'
import { Cell, requestsOf } from '../dashboards/cell'
import type { Dashboard } from '../dashboards/document'
import { placesOf } from '../dashboards/layout'
import { type CellModel, readCell } from '../dashboards/model'
import { useAnswers } from '../dashboards/queries/queue'
import type { QueryRequest } from '../dashboards/queries/request'
import { type Outcome, Variables } from '../dashboards/queries/variables'
import { rangeLabel, REFRESH_INTERVALS } from '../explorer/time-controls'
import { moment } from '../format'
import type { Range } from '../influxql/range'
import { useShared } from '../shared'
import { zone } from '../time/zone'
import { DisplayQueries } from './queries'

type Parameters = Record<string, string>

const DEFAULT_REFRESH_SECONDS = 30
/** The values are old once two refreshes are overdue by this much. */
const OVERDUE_MS = 20_000

export const refreshSeconds = ({ refresh = '' }: Parameters): number =>
  REFRESH_INTERVALS.has(refresh) ? Number(refresh) : DEFAULT_REFRESH_SECONDS

/** A dashboard may open with fixed times, which would freeze a display. */
function movingRange(parameters: Parameters): Range {
  const range = chosenRange(parameters)
  return 'from' in range ? chosenRange({}) : range
}

/** The console shows another value in place of a missing one. On a wall, that would pass for the chosen sensor. */
function missingChoice(name: string, variables: Variables, labels: Map<string, string>): string | undefined {
  const outcome = variables.resolved.get(name)
  const isMissing = outcome && 'ready' in outcome && outcome.ready.missingLabel !== undefined && labels.has(name)
  return isMissing ? `The variable “${name}” has no value “${labels.get(name)}” at present.` : undefined
}

function strictRequestsOf(cell: CellModel, variables: Variables, labels: Map<string, string>): Outcome<QueryRequest>[] {
  return requestsOf(cell, variables).map((request) => {
    const names = 'ready' in request ? request.ready.values.map(([name]) => name) : []
    const failure = names.map((name) => missingChoice(name, variables, labels)).find((text) => text)
    return failure ? { failure } : request
  })
}

/** A touch must not zoom a chart, because nobody would undo it. */
const ignoreRange = (): void => {}

/** Whether the time has come. It asks the clock, since timers stand still while a tablet sleeps. */
function useIsPast(time: number): boolean {
  const [isPast, setPast] = useState(false)

  useEffect(() => {
    const update = (): void => setPast(Date.now() > time)
    const timer = setInterval(update, 1000)
    update()
    return () => clearInterval(timer)
  }, [time])

  return isPast
}

interface BoardProps {
  dashboard: Dashboard
  parameters: Parameters
  /** Why the dashboard could not be loaded again. */
  outage?: Error
}

export function DisplayBoard({ dashboard, parameters, outage }: BoardProps): JSX.Element {
  // Each check brings a new object, which must not draw all cells anew.
  const cells = useMemo(() => dashboard.charts, [dashboard.revision])
  const models = useMemo(() => cells.map(readCell), [cells])
  const places = useMemo(() => placesOf(cells), [cells])
  const queries = useMemo(() => new DisplayQueries(), [])
  const range = movingRange(parameters)
  const seconds = refreshSeconds(parameters)
  const labels = chosenLabels(parameters)

  const { variables, requests } = useAnswers(queries.queue, true, (answerOf) => {
    const variables = new Variables(dashboard.variables, labels, range, answerOf)
    return { variables, requests: models.map((cell) => strictRequestsOf(cell, variables, labels)) }
  })
  const choices = [...variables.resolved].map(([name, outcome]) => {
    if ('failure' in outcome) return outcome.failure
    return 'ready' in outcome ? `${name}: ${labels.get(name) ?? outcome.ready.chosen.label}` : name
  })

  useAutoRefresh(seconds, queries)
  const updatedAt = useShared(queries.updatedAt)
  const isOverdue = useIsPast(updatedAt + 2000 * seconds + OVERDUE_MS)
  const isOld = isOverdue || outage !== undefined

  // After an outage or a sleep, the next refresh may be minutes away.
  const [hasOutage, setHasOutage] = useState(false)
  useEffect(() => {
    if (!outage && (hasOutage || isOverdue)) void queries.refresh()
    setHasOutage(outage !== undefined)
  }, [outage === undefined, isOverdue])

  useEffect(() => {
    document.title = dashboard.name
  }, [dashboard.name])

  return (
    <>
      <header>
        <h1>{dashboard.name}</h1>
        <span class="note">{[...choices, rangeLabel(range, zone.value)].join(' · ')}</span>
      </header>
      {isOld && (
        <p class="problem" role="alert">
          These values are old. They are from {moment(updatedAt)}. {outage?.message}
        </p>
      )}
      <div class={isOld ? 'cell-grid old' : 'cell-grid'}>
        {places.map((place) => (
          // An edit may give a cell another index, and no cell must show what another has loaded.
          <Cell
            key={`${place.index} of ${dashboard.revision}`}
            cell={models[place.index] ?? readCell({})}
            place={place}
            requests={requests[place.index] ?? []}
            queue={queries.queue}
            onRange={ignoreRange}
          />
        ))}
      </div>
    </>
  )
}
