/** The Overview's notices of what a new node still lacks, each with the step that mends it. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { type Loaded, useLoaded } from '../loaded'
import { readPreference, writePreference } from '../preferences'
import { link } from '../route'
import { useSession } from '../server/access'
import { isOnSameMachine, json } from '../server/request'
import { Command, useCommandOptions } from './command'

const POLL_INTERVAL_MS = 10_000
/** Several nodes may share an origin behind a proxy. */
const DISMISSED = `dismissed backup notice of ${location.pathname}`

interface Precautions {
  listens_locally: boolean
  has_s3_mirror: boolean
  has_made_backup: boolean
}

const usePrecautions = (): Loaded<Precautions> =>
  useLoaded('precautions', (signal) => json('api/v1/precautions', { signal }), POLL_INTERVAL_MS)

function OpenNode(): JSX.Element | null {
  const { value, isLoading } = usePrecautions()
  if (isLoading) return null

  // A proxy can offer a node to others although the node itself listens only on its own machine.
  const isLocal = value?.listens_locally === true && isOnSameMachine()
  return (
    <section class={`precaution ${isLocal ? 'faint' : 'exposed'}`} aria-label="Authentication">
      <p>
        {isLocal
          ? 'Authentication is off, but the node’s HTTP port is open only to its own machine.'
          : 'Authentication is off: everybody who reaches this node can read, change and drop all data.'}{' '}
        To turn it on, give your clients <a href={link('tokens')}>tokens</a>, and restart the node with this in the file
        of its <code>--config</code>, or with <code>HYPERBYTEDB__AUTH__ENABLED=true</code>:
      </p>
      <Command text={'[auth]\nenabled = true'} />
    </section>
  )
}

export function AuthenticationNotice(): JSX.Element | null {
  return useSession().session?.authentication === false ? <OpenNode /> : null
}

/** The node cannot know of a snapshot of its disk, so its owner can dismiss this. */
export function BackupNotice(): JSX.Element | null {
  const { value } = usePrecautions()
  const options = useCommandOptions()
  const [isDismissed, setDismissed] = useState(readPreference(DISMISSED) !== undefined)
  if (!value || value.has_s3_mirror || value.has_made_backup || isDismissed) return null

  const dismiss = (): void => {
    writePreference(DISMISSED, 'true')
    setDismissed(true)
  }
  return (
    <section class="precaution" aria-label="Backup">
      <p>
        This node knows of no backup since it started. To make one, put a directory on another disk in place of{' '}
        <code>~/backups</code>:
      </p>
      <Command text={`hyperbytedb backup ${options} --to ~/backups`} />
      <button type="button" class="quiet" onClick={dismiss}>
        Dismiss
      </button>
    </section>
  )
}
