import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { TextField } from '../parts/form-fields'
import { Modal } from '../parts/modal'
import { Problem } from '../parts/problem'
import { deleteDashboard, downloadTemplate, type ListedDashboard } from './store'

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
