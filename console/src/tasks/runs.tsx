import type { JSX } from 'preact'
import { moment } from '../format'
import { type Column, Rows } from '../parts/list'
import { StatusCell } from '../parts/status'
import { runDuration, runStatus } from '../server/task-status'
import type { TaskRun } from '../server/tasks'

interface Props {
  runs: TaskRun[]
  /** The node runs only active tasks. */
  canRetry: boolean
  onRetry(run: TaskRun): void
  onCancel(run: TaskRun): void
}

function Log({ log }: TaskRun): JSX.Element | null {
  if (!log.length) return null
  return (
    <details>
      <summary>Show</summary>
      {log.map(({ time, message }) => (
        <small key={message}>
          {moment(Date.parse(time))} {message}
        </small>
      ))}
    </details>
  )
}

const COLUMNS: Column<TaskRun>[] = [
  {
    name: 'Scheduled for',
    cell: ({ scheduledFor, requestedAt }) => (
      <>
        <time dateTime={scheduledFor}>{moment(Date.parse(scheduledFor))}</time>
        {requestedAt && <small>requested</small>}
      </>
    ),
  },
  { name: 'Status', kind: 'long', cell: (run) => <StatusCell status={runStatus(run)} /> },
  { name: 'Duration', kind: 'number', cell: runDuration },
  { name: 'Log', kind: 'long', cell: (run) => <Log {...run} /> },
]

export function Runs({ runs, canRetry, onRetry, onCancel }: Props): JSX.Element {
  if (!runs.length) return <p class="empty">No runs yet.</p>

  const action = (run: TaskRun): JSX.Element =>
    run.status === 'scheduled' ? (
      <button type="button" onClick={(): void => onCancel(run)}>
        Cancel
      </button>
    ) : (
      <button type="button" disabled={!canRetry} onClick={(): void => onRetry(run)}>
        Retry…
      </button>
    )
  const columns: Column<TaskRun>[] = [...COLUMNS, { name: '', kind: 'action', cell: action }]
  return <Rows label="Runs" items={runs} id={({ id }): string => id} columns={columns} />
}
