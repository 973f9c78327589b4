import type { JSX } from 'preact'
import { newDefinition } from '../alerts/definition'
import { AlertForm } from '../alerts/form'
import { linkedLeftOut, linkedSource } from '../alerts/from-query'
import { AlertList } from '../alerts/list'
import { StoredAlert } from '../alerts/stored-alert'
import { Page } from '../parts/page'
import { useDatabase } from '../parts/target'
import { link } from '../route'
import { useAccess } from '../server/access'
import { createTask } from '../server/tasks'

interface Props {
  parameters: Record<string, string>
}

export function Alerts({ parameters }: Props): JSX.Element {
  if (parameters.id) return <StoredAlert key={parameters.id} id={parameters.id} />
  return parameters.new ? <NewAlert parameters={parameters} /> : <AlertList />
}

function NewAlert({ parameters }: Props): JSX.Element {
  const { tasks } = useAccess()
  const { database } = useDatabase(parameters.db)
  // Each chart has its own draft.
  const draft = link('alerts', parameters)
  return (
    <Page title="New alert" tools={<a href={link('alerts')}>All alerts</a>}>
      {tasks.write ? (
        <AlertForm
          key={draft}
          draft={draft}
          stored={newDefinition(linkedSource(parameters, database))}
          leftOut={linkedLeftOut(parameters)}
          save={(flux) => createTask({ flux, status: 'active' })}
        />
      ) : (
        <p class="empty">Creating an alert requires the right to write tasks.</p>
      )}
    </Page>
  )
}
