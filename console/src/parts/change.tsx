import { useState } from 'preact/hooks'
import { execute, type Target } from '../server/query'
import { Shared, useShared } from '../shared'
import { Modal } from './modal'
import { Problem } from './problem'

interface Change {
  statement: string
  /** What happens, in the words of the button. */
  action: string
  run(): Promise<unknown>
  end(isDone: boolean): void
}

const change = new Shared<Change | undefined>(undefined)

/** Shows a statement, and runs it if its user says so. Returns whether it was run. */
export function askToChange(action: string, statement: string, target: Target = {}): Promise<boolean> {
  return askFirst(action, statement, () => execute({ text: statement, target, isConfirmed: true }))
}

/** The same for what is run by other means. */
export function askFirst(action: string, statement: string, run: () => Promise<unknown>): Promise<boolean> {
  return new Promise((resolve) => {
    const end = (isDone: boolean) => {
      change.value = undefined
      resolve(isDone)
    }
    change.value = { statement, action, run, end }
  })
}

export function ChangeDialog() {
  const asked = useShared(change)
  return asked ? <Confirmation key={asked.statement} {...asked} /> : null
}

function Confirmation({ statement, action, run, end }: Change) {
  const [error, setError] = useState<Error>()
  const [isRunning, setRunning] = useState(false)
  const confirm = async () => {
    setRunning(true)
    try {
      await run()
      end(true)
    } catch (error) {
      setError(error as Error)
      setRunning(false)
    }
  }
  return (
    <Modal title={`${action}?`} onClose={() => end(false)}>
      <p>This changes the database:</p>
      <pre class="statement">{statement}</pre>
      <Problem error={error} />
      <footer>
        <button type="button" autofocus onClick={() => end(false)}>
          Cancel
        </button>
        <button
          type="button"
          class={/^(Drop|Delete|Kill|Run)/.test(action) ? 'danger' : 'primary'}
          disabled={isRunning}
          onClick={confirm}
        >
          {action}
        </button>
      </footer>
    </Modal>
  )
}
