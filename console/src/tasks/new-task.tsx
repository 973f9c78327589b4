import type { JSX } from 'preact'
import { Page } from '../parts/page'
import { DatabaseSelect, useDatabase } from '../parts/target'
import { go, link, route, setRoute } from '../route'
import { createTask, type TaskFields, type TaskWithScript } from '../server/tasks'
import { editedFields } from './edits'
import { TaskForm } from './form'
import { TEMPLATES } from './templates'

/** `new` names a template, unless `q` brings a script from the query page. */
export function NewTask({ parameters }: { parameters: Record<string, string> }): JSX.Element {
  const { database, databases } = useDatabase(parameters.db)
  const template = TEMPLATES.find(({ id }) => id === parameters.new) ?? TEMPLATES[0]
  const stored: TaskFields = { flux: parameters.q ?? template.script(database || 'bucket'), status: 'active' }
  // Each starting point has its own draft, so that looking at another one loses nothing.
  const draft = `task.new.${stored.flux}`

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
          <DatabaseSelect
            database={database}
            all={databases}
            onChange={(db): void => go('tasks', { new: template.id, db })}
          />
        </div>
      )}
      <TaskForm
        key={draft}
        draft={draft}
        stored={stored}
        isNew
        save={(edits): Promise<TaskWithScript> => createTask(editedFields(stored, edits))}
        onSaved={open}
      />
    </Page>
  )
}
