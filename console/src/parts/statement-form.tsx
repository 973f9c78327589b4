import type { ComponentChildren, JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { Plan } from '../admin/plan'
import { execute } from '../server/query'
import { Modal } from './modal'
import { Problem } from './problem'
import { Consequences, useConsequences } from './warnings'

interface FormProps {
  /** The text of the submit button. */
  action: string
  plan: Plan
  /** The database that the statement changes. */
  database?: string
  /** Runs just before the statement, and throws if the node's current state rules it out. */
  check?(): Promise<void>
  /** Runs after the statement, and throws if it had no effect. */
  verify?(): Promise<void>
  onDone(): void
  onCancel?(): void
  children?: ComponentChildren
}

function Preview({ plan }: { plan: Plan }): JSX.Element {
  if ('problem' in plan) return <p class="statement faint">{plan.problem}</p>
  return (
    <>
      <pre class="statement">{plan.redacted ?? plan.statement}</pre>
      {plan.warnings?.map((warning) => (
        <p key={warning} class={`verdict ${plan.isDestructive ? 'bad' : 'doubtful'}`}>
          {warning}
        </p>
      ))}
    </>
  )
}

/** A form that shows the statement for its input while the user types, and runs it on submission. */
export function StatementForm({
  action,
  plan,
  database,
  check,
  verify,
  onDone,
  onCancel,
  children,
}: FormProps): JSX.Element {
  const [error, setError] = useState<Error>()
  const [isRunning, setRunning] = useState(false)
  const change = 'problem' in plan ? undefined : plan
  const consequences = useConsequences(change?.hasSideEffects ? change.statement : undefined)
  const isWaiting = isRunning || consequences.isLoading
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault()
    if (!change || isWaiting) return
    setError(undefined)
    setRunning(true)
    try {
      await check?.()
      if (change.send) await change.send()
      else await execute({ text: change.statement, target: { database }, isConfirmed: true })
      await verify?.()
      onDone()
    } catch (error) {
      setError(error as Error)
    }
    setRunning(false)
  }
  return (
    <form class="stack statement-form" onSubmit={submit} onInput={() => setError(undefined)}>
      {database && (
        <p>
          Database: <strong>{database}</strong>
        </p>
      )}
      {children}
      <div aria-live="polite">
        <Preview plan={plan} />
        <Consequences loaded={consequences} />
      </div>
      <Problem error={error} />
      <footer>
        {onCancel && (
          <button type="button" disabled={isRunning} onClick={onCancel}>
            Cancel
          </button>
        )}
        <button type="submit" class={change?.isDestructive ? 'danger' : 'primary'} disabled={!change || isWaiting}>
          {action}
        </button>
      </footer>
    </form>
  )
}

interface DialogProps extends Omit<FormProps, 'onDone' | 'onCancel'> {
  title: string
  onDone?(): void
  /** Also follows `onDone`. */
  onClose(): void
}

export function StatementDialog({ title, onDone, onClose, ...form }: DialogProps): JSX.Element {
  const finish = (): void => {
    onDone?.()
    onClose()
  }
  return (
    <Modal title={title} onClose={onClose}>
      <StatementForm {...form} onDone={finish} onCancel={onClose} />
    </Modal>
  )
}
