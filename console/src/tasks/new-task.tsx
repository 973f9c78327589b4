import type { JSX } from 'preact'
import { useDraft } from '../drafts'
import { Page } from '../parts/page'
import { DatabaseSelect, useDatabase } from '../parts/target'
import { go, link, route, setRoute } from '../route'
import { createTask, type TaskFields, type TaskWithScript } from '../server/tasks'
import { type Edits, editedFields } from './edits'
import { TaskForm } from './form'
import { Sending } from './sending'
import { TEMPLATES } from './templates'

/** `new` names a template, unless `q` brings a script from the query page. */
export function NewTask({ parameters }: { parameters: Record<string, string> }): JSX.Element {
  const { database, databases } = useDatabase(parameters.db)
  const template = TEMPLATES.find(({ id }) => id === parameters.new) ?? TEMPLATES[0]
  const stored: TaskFields = { flux: parameters.q ?? template.script(database || 'bucket'), status: 'active' }
  // Each starting point has its own draft. The database is no part of the key, because other pages change it.
  const draft = `task.new.${parameters.q ?? template.id}`
  const [edits] = useDraft<Edits>(draft, {})

  const open = ({ id }: TaskWithScript): void => {
    // The user may have left during the request.
    if (route.value.parameters === parameters) setRoute({ page: 'tasks', parameters: { id } }, 'replaceState')
  }
  return (
    <Page title="New task" tools={<a href={link('tasks')}>All tasks</a>}>
      {parameters.q === undefined && (
        <div class="tools lead">
          <label class="choose">
            <span>Template</span>
            <select
              value={template.id}
              onChange={(event): void => go('tasks', { new: event.currentTarget.value, db: database })}
            >
              {TEMPLATES.map(({ id, label }) => (
                <option key={id} value={id}>
                  {label}
                </option>
              ))}
            </select>
          </label>
          {/* An edited script names its own buckets. The gap stays, so that typing does not move the editor. */}
          <div style={{ visibility: edits.flux === undefined ? 'visible' : 'hidden' }}>
            <DatabaseSelect
              database={database}
              all={databases}
              onChange={(db): void => go('tasks', { new: template.id, db })}
            />
          </div>
        </div>
      )}
      <TaskForm
        key={draft}
        draft={draft}
        stored={stored}
        isNew
        save={(submitted): Promise<TaskWithScript> => createTask(editedFields(stored, submitted))}
        onSaved={open}
      />
      <Sending />
    </Page>
  )
}
