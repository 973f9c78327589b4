import { useLoaded } from '../loaded'
import { useSession } from '../server/access'
import { hasStatus, isOnSameMachine, json, nodeUrl } from '../server/request'

/** Warns when everybody who reaches the page may do everything. The Overview has a notice of its own. */
export function OpenToAll() {
  if (useSession().session?.authentication !== false || isOnSameMachine()) return null
  return (
    <p class="banner" role="note">
      Authentication is off: everybody who reaches {nodeUrl()} can read, change and drop all data. Set{' '}
      <code>auth.enabled = true</code>.
    </p>
  )
}

/** What the node itself has to say when it is not well. */
export function Health() {
  const { error } = useLoaded('health', (signal) => json('health', { signal }), 30_000)
  if (!error) return null
  const isIll = hasStatus(error, 503)
  return (
    <p class="banner bad" role="alert">
      {isIll ? `This node is unhealthy: ${error.message}` : error.message}
    </p>
  )
}
