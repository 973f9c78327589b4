import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { planUser } from '../admin/user-plans'
import { enter } from '../server/session'
import { NO_PASSWORD, PasswordFields, TextField } from './form-fields'
import { Page } from './page'
import { StatementForm } from './statement-form'

/** Replaces every page while authentication is on and the node has no admin. */
export function FirstAdmin(): JSX.Element {
  const [name, setName] = useState('admin')
  const [password, setPassword] = useState(NO_PASSWORD)
  return (
    <Page title="Create the first admin">
      <section class="first-admin">
        <p class="lead">
          Authentication is on, and this node has no admin yet. Until it has one, anybody who reaches it can create one.
        </p>
        <StatementForm
          action="Create admin and sign in"
          plan={planUser(name, password, true)}
          onDone={() => enter({ user: name, password: password.password }, false)}
        >
          <TextField label="Name" value={name} onChange={setName} />
          <PasswordFields value={password} onChange={setPassword} />
        </StatementForm>
      </section>
    </Page>
  )
}
