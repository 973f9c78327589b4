import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { isDisplayToken } from '../display/tokens'
import { type Loaded, useLoaded } from '../loaded'
import { CheckField, TextField } from '../parts/form-fields'
import { Modal } from '../parts/modal'
import { Problem } from '../parts/problem'
import { go } from '../route'
import { useAccess, useSession } from '../server/access'
import { hasStatus } from '../server/request'
import { loadTokens, revokeToken, type Token } from '../server/tokens'
import { createDashboard, deleteDashboard, downloadTemplate, type ListedDashboard } from './store'

interface RenameProps {
  title: string
  name: string
  onRename(name: string): void
  onClose(): void
}

export function RenameDialog({ title, name: oldName, onRename, onClose }: RenameProps): JSX.Element {
  const [name, setName] = useState(oldName)
  const submit = (event: Event): void => {
    event.preventDefault()
    onRename(name.trim())
    onClose()
  }

  return (
    <Modal title={title} onClose={onClose}>
      <form class="stack" onSubmit={submit}>
        <TextField label="Name" isFirst value={name} onChange={setName} />
        <footer>
          <button type="submit" class="primary" disabled={!name.trim()}>
            Rename
          </button>
        </footer>
      </form>
    </Modal>
  )
}

export function NewDashboardDialog({ onClose }: { onClose(): void }): JSX.Element {
  const [name, setName] = useState('')
  const [saving, setSaving] = useState<{ isRunning?: boolean; error?: Error }>({})

  const submit = (event: Event): void => {
    event.preventDefault()
    setSaving({ isRunning: true })
    createDashboard({ name: name.trim(), charts: [], variables: [] }).then(
      ({ id }) => go('dashboards', { id }),
      (error: Error) => setSaving({ error }),
    )
  }

  return (
    <Modal title="New dashboard" onClose={onClose}>
      <form class="stack" onSubmit={submit}>
        <TextField label="Name" isFirst value={name} onChange={setName} />
        <Problem error={saving.error} />
        <footer>
          <button type="submit" class="primary" disabled={!name.trim() || saving.isRunning}>
            Create
          </button>
        </footer>
      </form>
    </Modal>
  )
}

interface DeleteProps {
  dashboard: Pick<ListedDashboard, 'id' | 'name' | 'damaged'>
  onDeleted(): void
  onClose(): void
}

/** The tokens of the dashboard's displays, as far as the user may revoke them. */
function useDisplayTokens(id: string): Loaded<Token[]> {
  const { session } = useSession()
  const mayRevoke = session?.tokens.read === true && session.tokens.write

  return useLoaded(`${id} ${mayRevoke}`, async (signal) =>
    mayRevoke ? (await loadTokens(signal)).filter((token) => isDisplayToken(token, id)) : [],
  )
}

/** An earlier attempt may have succeeded although its response was lost. */
function ignoreMissing(error: unknown): void {
  // A proxy that has lost the node may answer with 404 too, but not in JSON.
  if (!(hasStatus(error, 404) && error.body)) throw error
}

/** The tokens go first, because nothing would offer them again once the dashboard is gone. */
async function deleteWithTokens(id: string, tokens: Token[]): Promise<void> {
  for (const token of tokens) await revokeToken(token.id).catch(ignoreMissing)
  await deleteDashboard(id).catch(ignoreMissing)
}

export function DeleteDialog({ dashboard, onDeleted, onClose }: DeleteProps): JSX.Element {
  const { isAdmin } = useAccess()
  const { value: tokens = [], error: tokensError, isLoading } = useDisplayTokens(dashboard.id)
  const [keptIds, setKeptIds] = useState<string[]>([])
  const [error, setError] = useState<Error>()
  const [isRunning, setRunning] = useState(false)

  const confirm = (): void => {
    const revoked = tokens.filter(({ id }) => !keptIds.includes(id))
    setRunning(true)
    deleteWithTokens(dashboard.id, revoked).then(onDeleted, (error: Error) => {
      setError(error)
      setRunning(false)
    })
  }

  return (
    <Modal title="Delete the dashboard?" onClose={onClose}>
      <div class="stack">
        <p class="change-lead">
          This deletes “{dashboard.name}” for all users. The points that it shows stay.
          {!dashboard.damaged && ' To be able to import it again, download its file first.'}
        </p>
        {tokens.length > 0 && (
          <p>Its displays can still read points unless you revoke their tokens. Revoking cannot be undone.</p>
        )}
        {tokens.map(({ id, description, user }) => (
          <CheckField
            key={id}
            label={
              description ? `Revoke the token “${description}”` : `Revoke a token of ${user} that has no description`
            }
            value={!keptIds.includes(id)}
            onChange={(isRevoked) => setKeptIds(isRevoked ? keptIds.filter((kept) => kept !== id) : [...keptIds, id])}
          />
        ))}
        {(!isAdmin || tokensError) && (
          <p class="note">
            The token of a display that is not listed here can still read points. An administrator can revoke it on the
            Tokens page.
          </p>
        )}
      </div>
      <Problem error={error ?? tokensError} />
      <footer class="tools">
        {!dashboard.damaged && (
          <button type="button" onClick={() => downloadTemplate(dashboard).catch(setError)}>
            Download its file
          </button>
        )}
        <button type="button" autofocus onClick={onClose}>
          Cancel
        </button>
        <button type="button" class="danger" disabled={isLoading || isRunning} onClick={confirm}>
          Delete
        </button>
      </footer>
    </Modal>
  )
}
