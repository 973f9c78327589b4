import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { planUser } from '../admin/user-plans'
import { type Credentials, enter } from '../server/session'
import { NO_PASSWORD, PasswordFields, TextField } from './form-fields'
import { Page } from './page'
import { StatementForm } from './statement-form'

interface FormProps {
  action: string
  /** The names of the users that exist. */
  takenNames?: string[]
  onDone(admin: Credentials): void
  onCancel?(): void
}

export function AdminForm({ action, takenNames = [], onDone, onCancel }: FormProps): JSX.Element {
  const [name, setName] = useState('admin')
  const [password, setPassword] = useState(NO_PASSWORD)
  const plan = takenNames.includes(name)
    ? { problem: `${name} exists and is no admin. Choose another name, or make that user an admin on the Users page.` }
    : planUser(name, password, true)

  return (
    <StatementForm
      action={action}
      plan={plan}
      onDone={() => onDone({ user: name, password: password.password })}
      onCancel={onCancel}
    >
      <TextField label="Name" value={name} onChange={setName} />
      <PasswordFields value={password} onChange={setPassword} />
    </StatementForm>
  )
}

/** Replaces every page while authentication is on and the node has no admin. */
export function FirstAdmin(): JSX.Element {
  return (
    <Page title="Create the first admin">
      <section class="first-admin">
        <p class="lead">
          Authentication is on, and this node has no admin yet. Anybody who reaches it can create one, unless the node
          has points. It then accepts only a user of its own machine.
        </p>
        <AdminForm action="Create admin and sign in" onDone={(admin) => enter(admin, false)} />
      </section>
    </Page>
  )
}
