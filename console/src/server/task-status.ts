/** What the Tasks page says about a task. */
import { distance, duration } from '../format'
import type { Status } from '../status'
import { OVERDUE_MS, outdatedNotes } from './continuous-status'
import type { Task, TaskRun } from './tasks'

/** For so long, an undelivered request decides the state of its task, whatever the later runs do. */
const UNDELIVERED_MS = 24 * 3600 * 1000

export const schedule = ({ every, cron, offset }: Task): string =>
  (every ? `every ${every}` : `cron ${cron}`) + (offset ? `, offset ${offset}` : '')

export const hasRecentUndelivered = ({ lastUndeliveredAt }: Task, now: number): boolean =>
  lastUndeliveredAt !== undefined && now - Date.parse(lastUndeliveredAt) < UNDELIVERED_MS

export const isOverdue = ({ nextRunAt }: Task, now: number): boolean =>
  nextRunAt !== undefined && now - Date.parse(nextRunAt) > OVERDUE_MS

export const wasChangedSinceRun = ({ lastRunAt, updatedAt }: Task): boolean =>
  lastRunAt !== undefined && updatedAt !== undefined && Date.parse(lastRunAt) < Date.parse(updatedAt)

/** The error of the last run. The node's advice is meant for clients of its API, whereas the console has a button. */
export const runError = ({ lastRunError }: Task): string | undefined =>
  lastRunError?.replace('send PATCH /api/v2/tasks/ID with the body {}', 'click “Take over…”')

/** A warning says that the task will fail once it has something to send, loses rows, or is an alert that can never fire. */
export const warningStatus = (warning: string): Status => ({
  text: 'needs attention',
  tone: 'doubtful',
  details: [warning],
})

export function stateStatus(task: Task, now: number): Status {
  const { status, lastRunStatus, lastRunError, lastRunWarning, lastUndeliveredError } = task
  if (status === 'inactive') return { text: 'inactive', tone: 'faint', details: [lastRunError] }
  if (lastRunStatus === 'failed') return { text: 'failing', tone: 'bad', details: [lastRunError] }
  if (hasRecentUndelivered(task, now)) return { text: 'not delivered', tone: 'bad', details: [lastUndeliveredError] }
  if (lastRunWarning) return warningStatus(lastRunWarning)
  if (isOverdue(task, now)) return { text: 'overdue', tone: 'doubtful' }
  if (task.outdatedRuns)
    return { text: 'outdated results', tone: 'doubtful', details: outdatedNotes(task.outdatedRuns) }
  return { text: 'scheduled' }
}

/** A time relative to now, or `absent` if there is none. */
export const timeStatus = (time: string | undefined, absent: string, now: number): Status =>
  time ? { text: distance(Date.parse(time), now) } : { text: absent, tone: 'faint' }

/** The error of the last run, unless the task has changed since, so that its position may be wrong. */
export const currentRunError = (task: Task): string | undefined =>
  wasChangedSinceRun(task) ? undefined : task.lastRunError

export function runStatus({ status, log, undeliveredRequests }: TaskRun): Status {
  if (status === 'scheduled') return { text: 'waiting or running' }
  if (status === 'success' && undeliveredRequests) return { text: `${undeliveredRequests} not delivered`, tone: 'bad' }
  if (status === 'success') return { text: 'succeeded', tone: 'good' }
  if (status === 'canceled') return { text: 'canceled', tone: 'faint' }
  // As in InfluxDB, a run's error is only in its log, before the line that ends it.
  return { text: 'failed', tone: 'bad', details: [log.at(-2)?.message] }
}

export const runDuration = ({ status, startedAt, finishedAt }: TaskRun): string | undefined =>
  startedAt && finishedAt && status !== 'canceled'
    ? duration(Date.parse(finishedAt) - Date.parse(startedAt))
    : undefined
