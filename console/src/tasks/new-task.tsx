import type { JSX } from 'preact'
import { useDraft } from '../drafts'
import { Page } from '../parts/page'
import { DatabaseSelect, useDatabase } from '../parts/target'
import { go, link, route, setRoute } from '../route'
import { createTask, type TaskFields, type TaskWithScript } from '../server/tasks'
import { type Edits, editedFields } from './edits'
import { TaskForm } from './form'
import { Sending } from './sending'
import { downsamplingScript } from './template'

/** It begins with a template, unless `q` brings a script from the query page. */
export function NewTask({ parameters }: { parameters: Record<string, string> }): JSX.Element {
  const { database, databases } = useDatabase(parameters.db)
  const stored: TaskFields = { flux: parameters.q ?? downsamplingScript(database || 'bucket'), status: 'active' }
  // Each starting point has its own draft. The database is no part of the key, because other pages change it.
  const draft = `task.new.${parameters.q ?? ''}`
  const [edits] = useDraft<Edits>(draft, {})

  const open = ({ id }: TaskWithScript): void => {
    // The user may have left during the request.
    if (route.value.parameters === parameters) setRoute({ page: 'tasks', parameters: { id } }, 'replaceState')
  }
  return (
    <Page title="New task" tools={<a href={link('tasks')}>All tasks</a>}>
      {parameters.q === undefined && (
        <div class="tools lead">
          {/* An edited script names its own buckets. The gap stays, so that typing does not move the editor. */}
          <div style={{ visibility: edits.flux === undefined ? 'visible' : 'hidden' }}>
            <DatabaseSelect
              database={database}
              all={databases}
              onChange={(db): void => go('tasks', { new: 'downsampling', db })}
            />
          </div>
          <span class="faint actions template-note">
            This template stores hourly means. Alerts have <a href={link('alerts', { new: '1' })}>a form</a>.
          </span>
        </div>
      )}
      <TaskForm
        key={draft}
        draft={draft}
        stored={stored}
        save={(submitted): Promise<TaskWithScript> => createTask(editedFields(stored, submitted))}
        onSaved={open}
      />
      <Sending />
    </Page>
  )
}
