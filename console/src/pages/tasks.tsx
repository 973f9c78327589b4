import type { JSX } from 'preact'
import { useCurrent } from '../current'
import { type Column, List } from '../parts/list'
import { Page } from '../parts/page'
import { StatusCell } from '../parts/status'
import { link } from '../route'
import { schedule, stateStatus, timeStatus } from '../server/task-status'
import { type Task, tasks } from '../server/tasks'
import { NewTask } from '../tasks/new-task'
import { StoredTask } from '../tasks/stored-task'

const REFRESH_MS = 5000

const COLUMNS: Column<Task>[] = [
  {
    name: 'Name',
    kind: 'long',
    cell: ({ name, id }) => (
      <>
        <a href={link('tasks', { id })}>{name}</a>
        <small>
          <code>{id}</code>
        </small>
      </>
    ),
  },
  { name: 'Schedule', cell: schedule },
  { name: 'State', kind: 'long', cell: (task) => <StatusCell status={stateStatus(task, Date.now())} /> },
  { name: 'Last run', cell: ({ lastRunAt }) => <StatusCell status={timeStatus(lastRunAt, 'not yet', Date.now())} /> },
  { name: 'Next run', cell: ({ nextRunAt }) => <StatusCell status={timeStatus(nextRunAt, 'never', Date.now())} /> },
]

export function Tasks({ parameters }: { parameters: Record<string, string> }): JSX.Element {
  if (parameters.id) return <StoredTask key={parameters.id} id={parameters.id} />
  return parameters.new ? <NewTask parameters={parameters} /> : <TaskList />
}

function TaskList(): JSX.Element {
  const loaded = useCurrent('tasks', tasks, REFRESH_MS)
  const create = (
    <a class="button" href={link('tasks', { new: 'downsampling' })}>
      New task…
    </a>
  )
  return (
    <Page title="Tasks" tools={create}>
      <List
        label="Tasks"
        loaded={loaded}
        id={({ id }): string => id}
        empty="No tasks. A task runs a Flux script on a schedule, for example to downsample points."
        columns={COLUMNS}
      />
    </Page>
  )
}
