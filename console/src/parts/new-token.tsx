import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { useLoaded } from '../loaded'
import { createToken, describePermission, loadBucketNames, type Permission } from '../server/tokens'
import { Command } from './command'
import { TextField } from './form-fields'
import { List } from './list'
import { Modal } from './modal'
import { Problem } from './problem'

/** A row of the form. Without a name, it stands for all buckets. */
type Resource = Permission['resource']

const ALL_BUCKETS: Resource = { type: 'buckets' }

/** Many programs look up the organization before they use a bucket. This page is for admins, who may all grant it. */
const READ_ORGANIZATION: Permission = { action: 'read', resource: { type: 'orgs' } }

const labelOf = ({ name }: Resource): string => name ?? 'all buckets'

const loadResources = async (signal: AbortSignal): Promise<Resource[]> => [
  ALL_BUCKETS,
  ...(await loadBucketNames(signal)).map((name) => ({ type: 'buckets', name })),
]

function TokenForm({ onCreated, onCancel }: { onCreated(text: string): void; onCancel(): void }): JSX.Element {
  const resources = useLoaded('buckets', loadResources)
  const [description, setDescription] = useState('')
  const [permissions, setPermissions] = useState<Permission[]>([])
  const [error, setError] = useState<Error>()
  const [isRunning, setRunning] = useState(false)
  const granted = [...permissions, READ_ORGANIZATION]
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault()
    setRunning(true)
    try {
      onCreated(await createToken({ description, permissions: granted }))
    } catch (error) {
      setError(error as Error)
      setRunning(false)
    }
  }
  const checkbox = (action: Permission['action'], resource: Resource): JSX.Element => {
    const others = permissions.filter((other) => other.action !== action || other.resource.name !== resource.name)
    return (
      <input
        type="checkbox"
        aria-label={`${action} ${labelOf(resource)}`}
        checked={others.length < permissions.length}
        onInput={(event) => setPermissions(event.currentTarget.checked ? [...others, { action, resource }] : others)}
      />
    )
  }
  return (
    <form class="stack statement-form" onSubmit={submit}>
      <TextField label="Description" isFirst value={description} onChange={setDescription} />
      <List
        label="Buckets"
        loaded={resources}
        id={({ name }) => name ?? ''}
        empty=""
        columns={[
          { name: 'Bucket', kind: 'long', cell: labelOf },
          { name: 'Read', cell: (resource) => checkbox('read', resource) },
          { name: 'Write', cell: (resource) => checkbox('write', resource) },
        ]}
      />
      <p class="statement" aria-live="polite">
        {permissions.length ? granted.map(describePermission).join(', ') : 'Choose at least one right.'}
      </p>
      <Problem error={error} />
      <footer>
        <button type="button" disabled={isRunning} onClick={onCancel}>
          Cancel
        </button>
        <button type="submit" class="primary" disabled={!permissions.length || isRunning}>
          Create token
        </button>
      </footer>
    </form>
  )
}

/** Asks for the rights of a token, creates it, and shows it for the only time. */
export function NewTokenDialog({ onClose }: { onClose(): void }): JSX.Element {
  const [text, setText] = useState<string>()
  return (
    <Modal title="New token" onClose={onClose}>
      {text === undefined ? (
        <TokenForm onCreated={setText} onCancel={onClose} />
      ) : (
        <>
          <p role="status">Copy the token now. It cannot be shown again.</p>
          <Command text={text} />
          <footer>
            <button type="button" class="primary" onClick={onClose}>
              Done
            </button>
          </footer>
        </>
      )}
    </Modal>
  )
}
