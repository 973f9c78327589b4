import type { FunctionComponent, JSX } from 'preact'
import { useState } from 'preact/hooks'
import { PRIVILEGE_LABELS, type User } from '../admin/user-plans'
import { useLoaded } from '../loaded'
import { List } from '../parts/list'
import { Page } from '../parts/page'
import {
  DropUserDialog,
  NewUserDialog,
  PasswordDialog,
  PrivilegesDialog,
  type UserDialogProps,
} from '../parts/user-dialogs'
import { useSession } from '../server/access'
import { loadUsers } from '../server/users'

const POLL_INTERVAL_MS = 10_000

interface Action {
  text: string
  /** Followed by the user's name, it names the button for screen readers. */
  label: string
  Dialog: FunctionComponent<UserDialogProps>
}

const ACTIONS: Action[] = [
  { text: 'Privileges…', label: 'Privileges of', Dialog: PrivilegesDialog },
  { text: 'Password…', label: 'Password of', Dialog: PasswordDialog },
  { text: 'Drop…', label: 'Drop user', Dialog: DropUserDialog },
]

function Privileges({ user }: { user: User }): JSX.Element {
  if (user.isAdmin) return <span>all databases</span>
  if (!user.privileges.size) return <span class="faint">none</span>
  return (
    <ul>
      {[...user.privileges].map(([database, privilege]) => (
        <li key={database}>
          {database}: <span class="faint">{PRIVILEGE_LABELS[privilege]}</span>
        </li>
      ))}
    </ul>
  )
}

export function Users(): JSX.Element {
  const self = useSession().session?.user ?? null
  const loaded = useLoaded('users', loadUsers, POLL_INTERVAL_MS)
  const [dialog, setDialog] = useState<'new' | (Action & { name: string })>()
  const [message, setMessage] = useState('')
  const users = loaded.value ?? []
  const open = (next: typeof dialog): void => {
    setMessage('')
    setDialog(next)
  }
  // A dialog that was cancelled after an error may have run some of its statements.
  const close = (): void => {
    setDialog(undefined)
    loaded.again()
  }
  const action = dialog === 'new' ? undefined : dialog
  const user = users.find(({ name }) => name === action?.name)
  const buttons = ({ name }: User): JSX.Element[] =>
    ACTIONS.map((item) => (
      <button
        key={item.text}
        type="button"
        aria-label={`${item.label} ${name}`}
        onClick={() => open({ ...item, name })}
      >
        {item.text}
      </button>
    ))
  const create = (
    <button type="button" onClick={() => open('new')}>
      New user…
    </button>
  )
  return (
    <Page title="Users" tools={create}>
      {self === null && (
        <p class="verdict doubtful">
          Authentication is off, so passwords and privileges have no effect. To turn it on, create an admin, set{' '}
          <code>auth.enabled = true</code> and restart the node.
        </p>
      )}
      <List
        label="Users"
        loaded={loaded}
        id={({ name }) => name}
        empty="No users yet."
        columns={[
          { name: 'Name', cell: ({ name }) => [name, name === self && <small key="self">signed in</small>] },
          { name: 'Role', cell: ({ isAdmin }) => (isAdmin ? 'admin' : 'user') },
          { name: 'Privileges', kind: 'long', cell: (user) => <Privileges user={user} /> },
          { name: '', kind: 'action', cell: buttons },
        ]}
      />
      <p class="outcome" role="status">
        {message}
      </p>
      {dialog === 'new' && <NewUserDialog onDone={setMessage} onClose={close} />}
      {action && user && <action.Dialog user={user} context={{ users, self }} onDone={setMessage} onClose={close} />}
    </Page>
  )
}
