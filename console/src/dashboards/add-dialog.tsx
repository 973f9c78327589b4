/** Adds the result of the Query page to a dashboard. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { Execution } from '../explorer/session'
import { rangeText, usesVariable } from '../influxql/range'
import { languageOf } from '../language'
import { useLoaded } from '../loaded'
import { SelectField, TextField } from '../parts/form-fields'
import { Modal } from '../parts/modal'
import { Problem } from '../parts/problem'
import { readPreference, writePreference } from '../preferences'
import { go } from '../route'
import { useAccess } from '../server/access'
import type { DashboardCell } from './document'
import { type Kind, KINDS } from './model'
import { newCell, suggestedKind, suggestedName } from './new-cell'
import { appendCell, createDashboard, listDashboards } from './store'

const NEW_DASHBOARD = 'new'
const LAST_USED = 'last dashboard'

/** Returns the dashboard's id. */
async function addCell(cell: DashboardCell, id: string, newName: string): Promise<string> {
  if (id === NEW_DASHBOARD) return (await createDashboard({ name: newName, charts: [cell], variables: [] })).id

  return (await appendCell({ id, cell })).id
}

function AddDialog({ execution, onClose }: { execution: Execution; onClose(): void }): JSX.Element {
  const listed = useLoaded('dashboards', listDashboards)
  const [name, setName] = useState(() => suggestedName(execution))
  const [kind, setKind] = useState(() => suggestedKind(execution))
  const [chosenId, setChosenId] = useState(() => readPreference(LAST_USED))
  const [newName, setNewName] = useState('')
  const [saving, setSaving] = useState<{ isRunning?: boolean; error?: Error }>({})

  const dashboards = (listed.value ?? []).filter(({ damaged, canWrite }) => canWrite && !damaged)
  const id = dashboards.find((dashboard) => dashboard.id === chosenId)?.id ?? NEW_DASHBOARD
  const isComplete = listed.value && name.trim() && (id !== NEW_DASHBOARD || newName.trim())
  const { spec } = execution

  const submit = async (event: Event): Promise<void> => {
    event.preventDefault()
    setSaving({ isRunning: true })
    try {
      const savedId = await addCell(newCell(execution, name.trim(), kind), id, newName.trim())
      writePreference(LAST_USED, savedId)
      go('dashboards', { id: savedId, range: spec.range ?? rangeText(execution.range), zone: spec.zone })
    } catch (error) {
      setSaving({ error: error as Error })
    }
  }

  return (
    <Modal title="Add to dashboard" onClose={onClose}>
      <form class="stack" onSubmit={submit}>
        <TextField label="Name of the cell" isFirst value={name} onChange={setName} />
        <SelectField
          label="Kind"
          value={kind}
          onChange={(chosen) => setKind(chosen as Kind)}
          options={Object.entries(KINDS).filter(([value]) => value !== 'Markdown')}
        />
        <SelectField
          label="Dashboard"
          value={id}
          onChange={setChosenId}
          options={[
            [NEW_DASHBOARD, 'A new dashboard'],
            ...dashboards.map(({ id, name }): [string, string] => [id, name]),
          ]}
        />
        {id === NEW_DASHBOARD && <TextField label="Name of the new dashboard" value={newName} onChange={setNewName} />}
        {!usesVariable(spec.q ?? '', '$time', languageOf(spec)) && (
          <p class="note">This query does not use the page’s time range, so its cell will not use the dashboard’s.</p>
        )}
        <Problem error={saving.error ?? listed.error} />
        <footer>
          <button type="submit" class="primary" disabled={!isComplete || saving.isRunning}>
            Add
          </button>
        </footer>
      </form>
    </Modal>
  )
}

export function AddToDashboardButton({ execution }: { execution: Execution }): JSX.Element | null {
  const [isOpen, setOpen] = useState(false)
  if (!useAccess().dashboards.write) return null

  return (
    <>
      <button type="button" onClick={(): void => setOpen(true)}>
        Add to dashboard…
      </button>
      {isOpen && <AddDialog execution={execution} onClose={(): void => setOpen(false)} />}
    </>
  )
}
