import type { JSX } from 'preact'
import { ask } from '../parts/change'
import { useAccess, useSession } from '../server/access'
import { type TaskWithScript, taskPath, updateTask } from '../server/tasks'
import { askToTakeOver } from '../tasks/actions'

interface Props {
  task: TaskWithScript
  /** Gets the task if the node has responded with it. */
  onChanged(task?: TaskWithScript): void
  /** Gets `undefined` when a new attempt begins. */
  onRefusal(error: Error | undefined): void
}

const askToPause = (id: string): Promise<boolean> =>
  ask({
    action: 'Pause',
    lead: 'Only the owner of this alert or an administrator can resume it.',
    statement: `PATCH /${taskPath(id)} {"status": "inactive"}`,
    run: async () => {},
  })

/** The buttons that pause, resume and take over an alert. */
export function AlertControls({ task, onChanged, onRefusal }: Props): JSX.Element | null {
  const { isAdmin, tasks } = useAccess()
  const hasOwners = useSession().session?.authentication
  if (!tasks.write) return null

  const isActive = task.status === 'active'
  const toggle = async (): Promise<void> => {
    if (isActive && !isAdmin && !(await askToPause(task.id))) return

    onRefusal(undefined)
    await updateTask(task.id, { status: isActive ? 'inactive' : 'active' }).then(onChanged, onRefusal)
  }
  const takeOver = async (): Promise<void> => {
    onRefusal(undefined)
    if (await askToTakeOver(task)) onChanged()
  }

  return (
    <>
      <button type="button" onClick={toggle}>
        {isActive ? 'Pause' : 'Resume'}
      </button>
      {(hasOwners || task.lastRunStatus === 'failed') && (
        <button type="button" onClick={takeOver}>
          Take over…
        </button>
      )}
    </>
  )
}
