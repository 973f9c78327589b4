import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { useLoaded } from '../loaded'
import { bucketLabel } from '../names'
import { link } from '../route'
import { useSession } from '../server/access'
import { loadBucketNames, loadOrganizationName } from '../server/buckets'
import { createToken, describePermission, type Permission } from '../server/tokens'
import { loadUsers } from '../server/users'
import { AdminForm } from './first-admin'
import { TextField } from './form-fields'
import { List, Loading } from './list'
import { Modal } from './modal'
import { type ClientSettings, NewTokenSettings } from './new-token-settings'
import { Problem } from './problem'

/** A row of the form. Without a name, it stands for all buckets. */
type Resource = Permission['resource']

const ALL_BUCKETS: Resource = { type: 'buckets' }

/** Many programs look up the organization before they use a bucket. This page is for admins, who may all grant it. */
const READ_ORGANIZATION: Permission = { action: 'read', resource: { type: 'orgs' } }

const loadResources = async (signal: AbortSignal): Promise<Resource[]> => [
  ALL_BUCKETS,
  ...(await loadBucketNames(signal)).map((name) => ({ type: 'buckets', name })),
]

/** The names of the buckets that the permissions cover, in the order of the form. */
const coveredBuckets = (resources: Resource[], permissions: Permission[]): string[] =>
  resources
    .flatMap(({ name }) => name ?? [])
    .filter((name) => permissions.some(({ resource }) => resource.name === undefined || resource.name === name))

interface FormProps {
  onCreated(settings: ClientSettings): void
  onCancel(): void
}

function TokenForm({ onCreated, onCancel }: FormProps): JSX.Element {
  const resources = useLoaded('buckets', loadResources)
  const [description, setDescription] = useState('')
  const [permissions, setPermissions] = useState<Permission[]>([])
  const [error, setError] = useState<Error>()
  const [isRunning, setRunning] = useState(false)
  const buckets = (resources.value ?? []).flatMap(({ name }) => name ?? [])
  const labelOf = ({ name }: Resource): string => (name === undefined ? 'all databases' : bucketLabel(name, buckets))
  const granted = [...permissions, READ_ORGANIZATION]
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault()
    setRunning(true)
    try {
      // The token comes last, because a failure after it would lose its text.
      const organization = await loadOrganizationName()
      const token = await createToken({ description, permissions: granted })
      onCreated({ token, organization, buckets: coveredBuckets(resources.value ?? [], permissions) })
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
        label="Databases"
        loaded={resources}
        id={({ name }) => name ?? ''}
        empty=""
        columns={[
          { name: 'Database', kind: 'long', cell: labelOf },
          { name: 'Read', cell: (resource) => checkbox('read', resource) },
          { name: 'Write', cell: (resource) => checkbox('write', resource) },
        ]}
      />
      {resources.value && buckets.length === 0 && (
        <p class="hint">
          There is no database yet. For a token that is limited to one, <a href={link('overview')}>create it</a> first.
        </p>
      )}
      <p>Some clients, such as Home Assistant, need Read as well as Write.</p>
      <p class="statement" aria-live="polite">
        {permissions.length
          ? granted.map((permission) => describePermission(permission, buckets)).join(', ')
          : 'Choose at least one right.'}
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

/** A token belongs to an admin. While authentication is off, the node may not have one yet. */
function AdminThenToken(props: FormProps): JSX.Element {
  const isSignedIn = Boolean(useSession().session?.user)
  const [isCreated, setCreated] = useState(false)
  const users = useLoaded('users', async (signal) => (isSignedIn ? [] : loadUsers(signal)))

  if (isSignedIn || isCreated || users.value?.some(({ isAdmin }) => isAdmin)) return <TokenForm {...props} />
  if (!users.value) return users.error ? <Problem error={users.error} /> : <Loading />
  return (
    <>
      <p class="lead">A token belongs to an admin, and this node has none yet. Create one first.</p>
      <AdminForm
        action="Create admin and continue"
        takenNames={users.value.map(({ name }) => name)}
        onDone={() => setCreated(true)}
        onCancel={props.onCancel}
      />
    </>
  )
}

/** Asks for the rights of a token, creates it, and shows it for the only time. */
export function NewTokenDialog({ onClose }: { onClose(): void }): JSX.Element {
  const [settings, setSettings] = useState<ClientSettings>()
  const isChecked = useSession().session?.authentication !== false
  return (
    <Modal title="New token" onClose={onClose}>
      {settings === undefined ? (
        <AdminThenToken onCreated={setSettings} onCancel={onClose} />
      ) : (
        <>
          <p role="status">Copy the token now. It cannot be shown again.</p>
          <NewTokenSettings {...settings} />
          {!isChecked && <p class="note">Authentication is off, so the node does not check this token yet.</p>}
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
