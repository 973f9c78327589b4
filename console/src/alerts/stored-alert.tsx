import type { JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { Loading } from '../parts/list'
import { Page } from '../parts/page'
import { Problem } from '../parts/problem'
import { go, link } from '../route'
import { useAccess } from '../server/access'
import type { TaskWithScript } from '../server/tasks'
import { askToDelete, saveTask } from '../tasks/actions'
import { useTask, type WatchedTask } from '../tasks/use-task'
import { AlertControls } from './controls'
import { AlertForm } from './form'
import { readDefinition } from './script'

/** The page of one alert: the form if that could have written its script, and otherwise the script. */
export function StoredAlert({ id }: { id: string }): JSX.Element {
  const watched = useTask(id)
  if (watched.task) return <LoadedAlert {...watched} task={watched.task} />

  return (
    <Page title="Alert" tools={<a href={link('alerts')}>All alerts</a>}>
      {watched.error ? <Problem error={watched.error} /> : <Loading />}
    </Page>
  )
}

function LoadedAlert({ task, error, refresh }: WatchedTask & { task: TaskWithScript }): JSX.Element {
  const { id, flux } = task
  const { isAdmin, tasks } = useAccess()
  const [refusal, setRefusal] = useState<Error>()
  const definition = useMemo(() => readDefinition(flux), [flux])
  const isActive = task.status === 'active'

  const remove = async (): Promise<void> => {
    if (await askToDelete(task, definition?.receiver?.secret)) go('alerts')
  }

  const tools = (
    <>
      <a href={link('alerts')}>All alerts</a>
      {isAdmin && (
        <a class="button" href={link('tasks', { id })}>
          Script and runs
        </a>
      )}
      <AlertControls task={task} onChanged={refresh} onRefusal={setRefusal} />
      {tasks.write && (
        <button type="button" onClick={remove}>
          Delete…
        </button>
      )}
    </>
  )
  return (
    <Page title={task.name} tools={tools}>
      <Problem error={refusal ?? error} />
      {!isActive && <p class="verdict doubtful">This alert is paused: it checks nothing and sends nothing.</p>}
      {!definition && <p class="note">The form cannot show this script. Administrators can edit it as a task.</p>}
      {definition && tasks.write ? (
        <AlertForm
          draft={`alert.${id}`}
          stored={definition}
          storedScript={flux}
          save={(script, baseScript) => saveTask(id, { flux: script, baseScript })}
        />
      ) : (
        <pre class="statement alert-script">{flux}</pre>
      )}
    </Page>
  )
}
