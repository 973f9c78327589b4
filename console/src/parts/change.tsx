import { useState } from 'preact/hooks'
import { execute, type Target } from '../server/query'
import { Shared, useShared } from '../shared'
import { Modal } from './modal'
import { Problem } from './problem'
import { Consequences, useConsequences } from './warnings'

interface Change {
  statement: string
  /** What happens, in the words of the button. */
  action: string
  /** The sentence above the statement. */
  lead: string
  /** The node can say what else a statement of InfluxQL would break. */
  isInfluxql?: boolean
  run(): Promise<unknown>
  end(isDone: boolean): void
}

const change = new Shared<Change | undefined>(undefined)

/** Shows a statement, and runs it if its user says so. Returns whether it was run. */
export function askToChange(action: string, statement: string, target: Target = {}): Promise<boolean> {
  return askFirst(action, statement, () => execute({ text: statement, target, isConfirmed: true }), target)
}

/** The same for what is run by other means. */
export function askFirst(
  action: string,
  statement: string,
  run: () => Promise<unknown>,
  target: Target = {},
): Promise<boolean> {
  const lead = target.database ? `This changes the database “${target.database}”:` : 'This makes the following change:'
  return ask({ action, statement, run, lead })
}

/** Asks whether statements from the editor may run. They can name any database, so the target is only their default. */
export function askToRun(statement: string, target: Target): Promise<boolean> {
  if (target.language === 'flux')
    return ask({ action: 'Run', statement, run: async () => {}, lead: 'This script writes points.' })
  const scope = target.database
    ? ` Unless they name another database, they apply to the database “${target.database}”.`
    : ''
  const deletes = /\bdelete\b|\bdrop\s+(series|measurement)\b/i.test(statement)
  const reach = deletes ? ' Points may be deleted in all retention policies, not only the selected one.' : ''
  const lead = `These statements make changes.${scope}${reach}`
  return ask({ action: 'Run', statement, run: async () => {}, lead, isInfluxql: target.language !== 'sql' })
}

export function ask(request: Omit<Change, 'end'>): Promise<boolean> {
  return new Promise((resolve) => {
    const end = (isDone: boolean) => {
      change.value = undefined
      resolve(isDone)
    }
    change.value = { ...request, end }
  })
}

export function ChangeDialog() {
  const asked = useShared(change)
  return asked ? <Confirmation key={asked.statement} {...asked} /> : null
}

function Confirmation({ statement, action, lead, isInfluxql, run, end }: Change) {
  const consequences = useConsequences(isInfluxql ? statement : undefined)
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
      <p class="change-lead">{lead}</p>
      <pre class="statement" tabIndex={0}>
        {statement}
      </pre>
      <Consequences loaded={consequences} />
      <Problem error={error} />
      <footer>
        <button type="button" autofocus onClick={() => end(false)}>
          Cancel
        </button>
        <button
          type="button"
          class={/^(Drop|Delete|Kill|Overwrite|Remove|Run)/.test(action) ? 'danger' : 'primary'}
          disabled={isRunning || consequences.isLoading}
          onClick={confirm}
        >
          {action}
        </button>
      </footer>
    </Modal>
  )
}
