/** The changes of tasks that may need a confirmation. */
import { ask } from '../parts/change'
import {
  deleteTask,
  loadTask,
  requestRun,
  retryRun,
  type TaskRun,
  type TaskWithScript,
  takeOverTask,
  taskPath,
  updateTask,
} from '../server/tasks'
import { changedFields, type Edits, overwritesScript } from './edits'

/** Returns the task as it is then stored, or `undefined` if the user would rather keep somebody else's script. */
export async function saveTask(id: string, edits: Edits): Promise<TaskWithScript | undefined> {
  const stored = await loadTask(id)
  const changes = changedFields(stored, edits)
  if (!changes) return stored

  if (overwritesScript(stored, edits)) {
    const lead = 'The script was changed while you were editing it. Saving replaces this version with yours:'
    if (!(await ask({ action: 'Overwrite script', lead, statement: stored.flux, run: async () => {} })))
      return undefined
  }
  return updateTask(id, changes)
}

export const askToRunNow = ({ id, flux }: TaskWithScript): Promise<boolean> =>
  ask({
    action: 'Run now',
    lead: 'This is no trial: the saved script runs, and really writes its points and sends its notifications.',
    statement: flux,
    run: () => requestRun(id),
  })

export const askToRetry = ({ id, flux }: TaskWithScript, run: TaskRun): Promise<boolean> =>
  ask({
    action: 'Run again',
    lead: `The saved script runs with ${run.scheduledFor} as now(), and really writes its points and sends its notifications.`,
    statement: flux,
    run: () => retryRun(id, run.id),
  })

export const askToDelete = ({ id, name }: TaskWithScript, secret?: string): Promise<boolean> =>
  ask({
    action: 'Delete task',
    lead: `This deletes the task “${name}” with its script and its runs. The points that it has written stay${secret ? `, and so does the secret “${secret}”` : ''}.`,
    statement: `DELETE /${taskPath(id)}`,
    run: () => deleteTask(id),
  })

export function askToTakeOver({ id, flux }: TaskWithScript): Promise<boolean> {
  const run = async (): Promise<void> => {
    // The user lends their rights only to the script that they have read.
    if ((await loadTask(id)).flux !== flux)
      throw new Error('The script has just been changed. Cancel, and read it again.')
    await takeOverTask(id)
  }
  const lead = 'You become the owner of the task, and this script then runs with your rights:'
  return ask({ action: 'Take over', lead, statement: flux, run })
}
