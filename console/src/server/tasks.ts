/** The node's Flux tasks, and what the Tasks page says about them. */
import { distance } from '../format'
import type { Status } from '../status'
import { OVERDUE_MS } from './continuous-status'
import { json } from './request'

export interface Task {
  id: string
  name: string
  status: 'active' | 'inactive'
  every?: string
  cron?: string
  offset?: string
  lastRunStatus?: 'success' | 'failed'
  lastRunError?: string
  lastRunAt?: string
  nextRunAt?: string
}

interface TaskPage {
  tasks: Task[]
  links: { next?: string }
}

/** All tasks, by name. */
export async function tasks(signal: AbortSignal): Promise<Task[]> {
  const all: Task[] = []
  for (;;) {
    const page = await json<TaskPage>('api/v2/tasks', { signal, parameters: { type: 'basic', after: all.at(-1)?.id } })
    all.push(...page.tasks)
    if (!page.links.next) return all.sort((a, b) => a.name.localeCompare(b.name))
  }
}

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
