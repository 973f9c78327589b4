/** What the Tasks page says about a task. */
import { distance } from '../format'
import type { Status } from '../status'
import { OVERDUE_MS } from './continuous-status'
import type { Task } from './tasks'

export const schedule = ({ every, cron, offset }: Task): string =>
  (every ? `every ${every}` : `cron ${cron}`) + (offset ? `, offset ${offset}` : '')

export function stateStatus({ status, lastRunStatus, lastRunError, nextRunAt }: Task, now: number): Status {
  if (status === 'inactive') return { text: 'inactive', tone: 'faint', details: [lastRunError] }
  if (lastRunStatus === 'failed') return { text: 'failing', tone: 'bad', details: [lastRunError] }
  if (nextRunAt && now - Date.parse(nextRunAt) > OVERDUE_MS) return { text: 'overdue', tone: 'doubtful' }
  return { text: 'scheduled' }
}

/** A time relative to now, or `absent` if there is none. */
export const timeStatus = (time: string | undefined, absent: string, now: number): Status =>
  time ? { text: distance(Date.parse(time), now) } : { text: absent, tone: 'faint' }
