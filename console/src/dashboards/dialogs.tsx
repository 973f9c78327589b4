import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { TextField } from '../parts/form-fields'
import { Modal } from '../parts/modal'
import { Problem } from '../parts/problem'
import { go } from '../route'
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

export function DeleteDialog({ dashboard, onDeleted, onClose }: DeleteProps): JSX.Element {
  const [error, setError] = useState<Error>()

  return (
    <Modal title="Delete the dashboard?" onClose={onClose}>
      <p class="change-lead">
        This deletes “{dashboard.name}” for all users. The points that it shows stay.
        {!dashboard.damaged && ' To be able to import it again, download its file first.'}
      </p>
      <Problem error={error} />
      <footer class="tools">
        {!dashboard.damaged && (
          <button type="button" onClick={() => downloadTemplate(dashboard).catch(setError)}>
            Download its file
          </button>
        )}
        <button type="button" autofocus onClick={onClose}>
          Cancel
        </button>
        <button type="button" class="danger" onClick={() => deleteDashboard(dashboard.id).then(onDeleted, setError)}>
          Delete
        </button>
      </footer>
    </Modal>
  )
}
