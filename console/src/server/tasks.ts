/** The node's Flux tasks. */
import { isSameScript } from '../tasks/edits'
import type { Outdated } from './continuous'
import { withoutDuplicates } from './creation'
import { json, request } from './request'

const PATH = 'api/v2/tasks'

export interface Task {
  id: string
  name: string
  status: 'active' | 'inactive'
  every?: string
  cron?: string
  offset?: string
  lastRunStatus?: 'success' | 'failed' | 'canceled'
  lastRunError?: string
  lastRunWarning?: string
  lastRunAt?: string
  /** The time for which the latest scheduled run was made. */
  latestCompleted?: string
  /** The total of all runs. */
  undeliveredRequests?: number
  lastUndeliveredAt?: string
  lastUndeliveredError?: string
  nextRunAt?: string
  outdatedRuns?: Outdated[]
  updatedAt?: string
}

/** What a user can set. The name and the schedule are part of the script. */
export interface TaskFields {
  flux: string
  description?: string
  status: Task['status']
}

export type TaskWithScript = Task & TaskFields

export interface TaskRun {
  id: string
  /** A requested run is `scheduled` until it has ended. */
  status: 'scheduled' | 'success' | 'failed' | 'canceled'
  scheduledFor: string
  requestedAt?: string
  startedAt?: string
  finishedAt?: string
  undeliveredRequests?: number
  log: { time: string; message: string }[]
}

interface TaskPage<T> {
  tasks: T[]
  links: { next?: string }
}

async function allPages<T extends Task>(type: 'basic' | undefined, signal?: AbortSignal): Promise<T[]> {
  const all: T[] = []
  for (;;) {
    const page = await json<TaskPage<T>>(PATH, { signal, parameters: { type, after: all.at(-1)?.id } })
    all.push(...page.tasks)
    if (!page.links.next) return all.sort((a, b) => a.name.localeCompare(b.name))
  }
}

/** All tasks, by name. */
export const tasks = (signal: AbortSignal): Promise<Task[]> => allPages('basic', signal)

export const tasksWithScripts = (signal?: AbortSignal): Promise<TaskWithScript[]> => allPages(undefined, signal)

/** The origins that tasks may send to. */
export async function loadOrigins(signal: AbortSignal): Promise<string[]> {
  return (await json<{ origins: string[] }>(`${PATH}/origins`, { signal })).origins
}

/** The id may come from a link, which must not lead a request to another route. */
export function taskPath(id: string): string {
  if (!/^[\da-f]{16}$/i.test(id)) throw new Error(`“${id}” is not the id of a task.`)
  return `${PATH}/${id}`
}

export const loadTask = (id: string, signal?: AbortSignal): Promise<TaskWithScript> => json(taskPath(id), { signal })

async function findEqualTask({ flux, description = '', status }: TaskFields): Promise<TaskWithScript | undefined> {
  return (await tasksWithScripts()).find(
    (task) => isSameScript(task.flux, flux) && (task.description ?? '') === description && task.status === status,
  )
}

export const createTask: (fields: TaskFields) => Promise<TaskWithScript> = withoutDuplicates(
  (fields) => json(PATH, { method: 'POST', body: JSON.stringify(fields) }),
  findEqualTask,
)

export const updateTask = (id: string, changes: Partial<TaskFields>): Promise<TaskWithScript> =>
  json(taskPath(id), { method: 'PATCH', body: JSON.stringify(changes) })

export const takeOverTask = (id: string): Promise<TaskWithScript> => updateTask(id, {})

export const deleteTask = (id: string): Promise<Response> => request(taskPath(id), { method: 'DELETE' })

/** The runs that are waiting and the latest that have ended, newest first. */
export async function loadRuns(id: string, signal?: AbortSignal): Promise<TaskRun[]> {
  return (await json<{ runs: TaskRun[] }>(`${taskPath(id)}/runs`, { signal })).runs
}

export const requestRun = (id: string): Promise<Response> => request(`${taskPath(id)}/runs`, { method: 'POST' })

export const retryRun = (id: string, runId: string): Promise<Response> =>
  request(`${taskPath(id)}/runs/${runId}/retry`, { method: 'POST' })

export const cancelRun = (id: string, runId: string): Promise<Response> =>
  request(`${taskPath(id)}/runs/${runId}`, { method: 'DELETE' })
