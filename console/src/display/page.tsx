/** A dashboard that hangs on a wall. It has no menu, fills the screen and keeps itself current. */
import type { JSX } from 'preact'
import { useEffect, useLayoutEffect, useMemo, useState } from 'preact/hooks'
import { useAutoRefresh } from '../auto-refresh'
import { chosenLabels, chosenRange, withOpening } from '../dashboards/address'
import { Cell, requestsOf } from '../dashboards/cell'
import type { Dashboard } from '../dashboards/document'
import { placesOf } from '../dashboards/layout'
import { readCell } from '../dashboards/model'
import { useAnswers } from '../dashboards/queries/queue'
import { Variables } from '../dashboards/queries/variables'
import { loadDashboard } from '../dashboards/store'
import { rangeLabel, REFRESH_INTERVALS } from '../explorer/time-controls'
import { moment } from '../format'
import { useLoaded } from '../loaded'
import { Loading } from '../parts/list'
import { route } from '../route'
import { actAsDisplay, hasStatus } from '../server/request'
import { useShared } from '../shared'
import { zone } from '../time/zone'
import { takeToken } from './address'
import { DisplayQueries, withinLimit } from './queries'

type Parameters = Record<string, string>

const DEFAULT_REFRESH_SECONDS = 30
/** Loading the dashboard again shows its edits, and whether the node is there and the token is still valid. */
const CHECK_SECONDS_MAX = 10
const CHECK_LIMIT_MS = 15_000
/** The values are old once two refreshes are overdue by this much. */
const OVERDUE_MS = 20_000

const NEW_LINK = 'To get a new link, sign in to the console, open the dashboard, and click “Show on a display…”.'

const refreshSeconds = ({ refresh = '' }: Parameters): number =>
  REFRESH_INTERVALS.has(refresh) ? Number(refresh) : DEFAULT_REFRESH_SECONDS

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

function DisplayBoard({ dashboard, parameters, outage }: BoardProps): JSX.Element {
  // Each check brings a new object, which must not draw all cells anew.
  const cells = useMemo(() => dashboard.charts, [dashboard.revision])
  const models = useMemo(() => cells.map(readCell), [cells])
  const places = useMemo(() => placesOf(cells), [cells])
  const queries = useMemo(() => new DisplayQueries(), [])
  const range = chosenRange(parameters)
  const seconds = refreshSeconds(parameters)

  const { variables, requests } = useAnswers(queries.queue, true, (answerOf) => {
    const variables = new Variables(dashboard.variables, chosenLabels(parameters), range, answerOf)
    return { variables, requests: models.map((cell) => requestsOf(cell, variables)) }
  })
  const labels = [...variables.resolved].map(([name, outcome]) => {
    if ('failure' in outcome) return outcome.failure
    return 'ready' in outcome ? `${name}: ${outcome.ready.chosen.label}` : name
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
        <span class="note">{[...labels, rangeLabel(range, zone.value)].join(' · ')}</span>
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

/** Why the display may show nothing at all. Any other error is taken for an outage. */
function refusalText(error: Error | undefined, hasToken: boolean): string | undefined {
  if (hasStatus(error, 404)) return 'The dashboard of this display does not exist any more.'
  if (!hasStatus(error, 401)) return undefined
  if (hasToken) return `The token of this display has been revoked, or is not valid on this node. ${NEW_LINK}`
  return `This node requires authentication, and this browser has no token for the display. ${NEW_LINK}`
}

function DisplayedDashboard({ parameters, hasToken }: { parameters: Parameters; hasToken: boolean }): JSX.Element {
  const { id = '' } = parameters
  const [refusal, setRefusal] = useState<string>()
  const checkSeconds = Math.min(refreshSeconds(parameters), CHECK_SECONDS_MAX)

  const load = async (signal: AbortSignal): Promise<Dashboard> => {
    try {
      const dashboard = await withinLimit(CHECK_LIMIT_MS, signal, (limited) => loadDashboard(id, limited))
      setRefusal(undefined)
      return dashboard
    } catch (error) {
      // An outage must not bring back the values that a refusal has hidden.
      setRefusal((earlier) => refusalText(error as Error, hasToken) ?? earlier)
      throw error
    }
  }
  const { value: dashboard, error } = useLoaded(id, load, 1000 * checkSeconds)

  if (dashboard && !refusal) {
    return <DisplayBoard dashboard={dashboard} parameters={withOpening(parameters, dashboard)} outage={error} />
  }
  if (!error && !refusal) return <Loading />
  return (
    <p class="problem" role="alert">
      {refusal ?? error?.message}
    </p>
  )
}

export function Display(): JSX.Element {
  const { parameters } = useShared(route)
  const [access, setAccess] = useState<{ id?: string; token?: string }>()

  useLayoutEffect(() => {
    const token = takeToken()
    actAsDisplay(token)
    setAccess({ id: parameters.id, token })
  }, [parameters])

  const isReady = access !== undefined && access.id === parameters.id
  return (
    <main class="display">
      {isReady && (
        <DisplayedDashboard
          key={JSON.stringify(access)}
          parameters={parameters}
          hasToken={access.token !== undefined}
        />
      )}
    </main>
  )
}
