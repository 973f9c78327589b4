import type { JSX } from 'preact'
import { useCurrent } from '../current'
import { type Column, List } from '../parts/list'
import { Page } from '../parts/page'
import { StatusCell } from '../parts/status'
import { schedule, stateStatus, timeStatus } from '../server/task-status'
import { type Task, tasks } from '../server/tasks'

const REFRESH_MS = 5000

const COLUMNS: Column<Task>[] = [
  {
    name: 'Name',
    kind: 'long',
    cell: ({ name, id }) => (
      <>
        {name}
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

export function Tasks(): JSX.Element {
  const loaded = useCurrent('tasks', tasks, REFRESH_MS)
  return (
    <Page title="Tasks">
      <List
        label="Tasks"
        loaded={loaded}
        id={({ id }): string => id}
        empty="No tasks. A task runs a Flux script on a schedule; clients of InfluxDB 2.x create them."
        columns={COLUMNS}
      />
    </Page>
  )
}
