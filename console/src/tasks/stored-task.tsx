import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { useDraft } from '../drafts'
import { Loading } from '../parts/list'
import { Page } from '../parts/page'
import { Problem } from '../parts/problem'
import { go, link } from '../route'
import {
  currentRunError,
  hasRecentUndelivered,
  runError,
  schedule,
  stateStatus,
  timeStatus,
} from '../server/task-status'
import { cancelRun, type TaskWithScript, updateTask } from '../server/tasks'
import { askToDelete, askToRetry, askToRunNow, askToTakeOver, saveTask } from './actions'
import { changedFields, draftKey, type Edits } from './edits'
import { TaskForm } from './form'
import { Runs } from './runs'
import { Sending } from './sending'
import { useTask, type WatchedTask } from './use-task'

/** The page of one task: its controls, its editor and its runs. */
export function StoredTask({ id }: { id: string }): JSX.Element {
  const watched = useTask(id)
  if (watched.task) return <LoadedTask {...watched} task={watched.task} />

  return (
    <Page title="Task" tools={<a href={link('tasks')}>All tasks</a>}>
      {watched.error ? <Problem error={watched.error} /> : <Loading />}
    </Page>
  )
}

function Summary({ task }: { task: TaskWithScript }): JSX.Element {
  const now = Date.now()
  const { text, tone } = stateStatus(task, now)
  const isOutdated = currentRunError(task) === undefined
  return (
    <>
      <p class="lead task-summary">
        <strong class={tone}>{text}</strong> · {schedule(task)} · next run:{' '}
        {timeStatus(task.nextRunAt, 'never', now).text}
      </p>
      {task.lastRunStatus === 'failed' && (
        <p class={`verdict ${isOutdated ? 'faint' : 'bad'}`}>
          The last run failed{isOutdated && ', before the task was changed'}: {runError(task)}
        </p>
      )}
      {task.lastRunWarning && <p class="verdict doubtful">The last run has a warning: {task.lastRunWarning}</p>}
      {task.lastUndeliveredAt && (
        <p class={`verdict ${hasRecentUndelivered(task, now) ? 'bad' : 'faint'}`}>
          Not delivered: {task.undeliveredRequests} in all, the last {timeStatus(task.lastUndeliveredAt, '', now).text}.{' '}
          {task.lastUndeliveredError}
        </p>
      )}
    </>
  )
}

function LoadedTask({ task, runs, error, refresh }: WatchedTask & { task: TaskWithScript }): JSX.Element {
  const { id } = task
  const [edits, setEdits] = useDraft<Edits>(draftKey(id), {})
  const [refusal, setRefusal] = useState<Error>()
  const isActive = task.status === 'active'
  const canRun = isActive && changedFields(task, edits)?.flux === undefined

  const perform = async (action: () => Promise<unknown>): Promise<void> => {
    setRefusal(undefined)
    await action().catch(setRefusal)
    refresh()
  }
  const toggle = async (): Promise<void> => {
    setEdits({ ...edits, status: undefined })
    refresh(await updateTask(id, { status: isActive ? 'inactive' : 'active' }))
  }
  const remove = async (): Promise<void> => {
    if (await askToDelete(task)) go('tasks')
  }

  const tools = (
    <>
      <a href={link('tasks')}>All tasks</a>
      <button
        type="button"
        disabled={!canRun}
        title={canRun ? undefined : 'Only a saved and active task can run'}
        onClick={() => perform(() => askToRunNow(task))}
      >
        Run now…
      </button>
      <button type="button" onClick={() => perform(toggle)}>
        {isActive ? 'Pause' : 'Resume'}
      </button>
      <button type="button" onClick={() => perform(() => askToTakeOver(task))}>
        Take over…
      </button>
      <button type="button" onClick={remove}>
        Delete…
      </button>
    </>
  )
  return (
    <Page title={task.name} tools={tools}>
      <Problem error={refusal} />
      {error ? <Problem error={error} /> : <Summary task={task} />}
      <TaskForm
        draft={draftKey(id)}
        stored={task}
        name={task.name}
        runError={currentRunError(task)}
        save={(submitted) => saveTask(id, submitted)}
        onSaved={refresh}
      />
      <Sending />
      {runs && (
        <>
          <h2>Runs</h2>
          <Runs
            runs={runs}
            canRetry={canRun}
            onRetry={(run) => perform(() => askToRetry(task, run))}
            onCancel={(run) => perform(() => cancelRun(id, run.id))}
          />
        </>
      )}
    </Page>
  )
}
