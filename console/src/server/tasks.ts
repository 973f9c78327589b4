/** The node's Flux tasks. */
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
