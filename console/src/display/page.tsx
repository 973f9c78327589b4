/** A dashboard that hangs on a wall. It has no menu, fills the screen and keeps itself current. */
import type { JSX } from 'preact'
import { useLayoutEffect, useState } from 'preact/hooks'
import { withOpening, withoutZone } from '../dashboards/address'
import type { Dashboard } from '../dashboards/document'
import { loadDashboard } from '../dashboards/store'
import { useLoaded } from '../loaded'
import { Loading } from '../parts/list'
import { route, useAddressMark } from '../route'
import { actAsDisplay, hasStatus } from '../server/request'
import { useShared } from '../shared'
import { displayToken, keepToken } from './address'
import { DisplayBoard, refreshSeconds } from './board'
import { withinLimit } from './queries'

type Parameters = Record<string, string>

/** Loading the dashboard again shows its edits, and whether the node is there and the token is still valid. */
const CHECK_SECONDS_MAX = 10
const CHECK_LIMIT_MS = 15_000

const NEW_LINK = 'To get a new link, sign in to the console, open the dashboard, and click “Show on a display…”.'

/** Why the display may show nothing at all. Any other error is taken for an outage. */
function refusalText(error: Error | undefined, hasToken: boolean): string | undefined {
  // A proxy that has lost the node may answer with 404 too, but not in JSON.
  if (hasStatus(error, 404) && error.body) return 'The dashboard of this display does not exist any more.'
  if (!hasStatus(error, 401)) return undefined
  if (hasToken) return `The token of this display has been revoked, or is not valid on this node. ${NEW_LINK}`
  return `This node requires authentication, and this browser has no token for the display. ${NEW_LINK}`
}

function DisplayedDashboard({ parameters, token }: { parameters: Parameters; token?: string }): JSX.Element {
  const { id = '' } = parameters
  const [refusal, setRefusal] = useState<string>()
  const checkSeconds = Math.min(refreshSeconds(parameters), CHECK_SECONDS_MAX)

  const load = async (signal: AbortSignal): Promise<Dashboard> => {
    try {
      const dashboard = await withinLimit(CHECK_LIMIT_MS, signal, (limited) => loadDashboard(id, limited))
      if (token) keepToken(token)
      setRefusal(undefined)
      return dashboard
    } catch (error) {
      // An outage must not bring back the values that a refusal has hidden.
      setRefusal((earlier) => refusalText(error as Error, token !== undefined) ?? earlier)
      throw error
    }
  }
  const { value: dashboard, error } = useLoaded(id, load, 1000 * checkSeconds)

  if (dashboard && !refusal) {
    const shown = withOpening(withoutZone(parameters), dashboard)
    return <DisplayBoard dashboard={dashboard} parameters={shown} outage={error} />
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
    const token = displayToken(parameters)
    actAsDisplay(token)
    setAccess({ id: parameters.id, token })
  }, [parameters])

  const isReady = access !== undefined && access.id === parameters.id
  useAddressMark(isReady)
  return (
    <main class="display">
      {isReady && <DisplayedDashboard key={JSON.stringify(access)} parameters={parameters} token={access.token} />}
    </main>
  )
}
