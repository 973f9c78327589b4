import { useLayoutEffect, useState } from 'preact/hooks'
import { useCurrent } from '../current'
import { loadRuns, loadTask, type TaskRun, type TaskWithScript } from '../server/tasks'

const REFRESH_MS = 5000
/** While a requested run has not ended, the user is waiting for it. */
const WAITING_REFRESH_MS = 500

export interface WatchedTask {
  /** The latest version. It outlasts a failed refresh, so that the editor stays open. */
  task?: TaskWithScript
  /** They are missing while the node does not respond. */
  runs?: TaskRun[]
  error?: Error
  /** Loads both again. Until then, it shows the task with which the node has responded to a change. */
  refresh(changed?: TaskWithScript): void
}

/** Keeps a task and its runs current. */
export function useTask(id: string): WatchedTask {
  const [task, setTask] = useState<TaskWithScript>()
  const [isWaiting, setWaiting] = useState(false)
  const load = async (signal: AbortSignal): Promise<{ task: TaskWithScript; runs: TaskRun[] }> => {
    // In this order, the task's state is never older than the runs.
    const runs = await loadRuns(id, signal)
    return { runs, task: await loadTask(id, signal) }
  }
  const { value, error, again } = useCurrent(id, load, isWaiting ? WAITING_REFRESH_MS : REFRESH_MS)

  useLayoutEffect(() => {
    if (value) setTask(value.task)
    setWaiting(value?.runs.some(({ status }) => status === 'scheduled') ?? false)
  }, [value])

  const refresh = (changed?: TaskWithScript): void => {
    if (changed) setTask(changed)
    again()
  }
  return { task, runs: value?.runs, error, refresh }
}
