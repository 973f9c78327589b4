import type { JSX } from 'preact'
import { counted } from '../format'
import { useLoaded } from '../loaded'
import { link } from '../route'
import { loadClients } from '../server/clients'

const POLL_INTERVAL_MS = 30_000

/** The Overview's count of the clients that have a problem now. */
export function ClientNotice(): JSX.Element | null {
  const { value } = useLoaded('clients', loadClients, POLL_INTERVAL_MS)
  const troubled = value?.clients.filter(({ problem }) => problem?.is_recent) ?? []
  if (troubled.length === 0) return null

  return (
    <section class="precaution exposed" aria-label="Problems of clients">
      <p>
        <a href={link('clients')}>{counted(troubled.length, 'client has', 'clients have')} had a problem</a> with
        writing to this node in the last ten minutes.
      </p>
    </section>
  )
}
