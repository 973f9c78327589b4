import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import {
  lastAdminProblem,
  PRIVILEGE_LABELS,
  type Privilege,
  type PrivilegeEdits,
  planPassword,
  planPrivileges,
  planUser,
  planUserDrop,
  type User,
  type UserContext,
} from '../admin/user-plans'
import { useDraft } from '../drafts'
import { useAccess } from '../server/access'
import { leave, replacePassword } from '../server/session'
import { loadUsers } from '../server/users'
import { CheckField, NO_PASSWORD, PasswordFields, TextField } from './form-fields'
import { StatementDialog } from './statement-form'

export interface UserDialogProps {
  user: User
  context: UserContext
  onDone(message: string): void
  onClose(): void
}

/** The other admins may have been dropped since the list was loaded. */
async function checkOtherAdmins({ user, context }: UserDialogProps): Promise<void> {
  const problem = lastAdminProblem(user.name, { ...context, users: await loadUsers() })
  if (problem) throw new Error(problem)
}

export function NewUserDialog({ onDone, onClose }: Pick<UserDialogProps, 'onDone' | 'onClose'>): JSX.Element {
  const [name, setName] = useDraft('new user', '')
  const [password, setPassword] = useState(NO_PASSWORD)
  const [isAdmin, setAdmin] = useState(false)
  // The node reports success if an identical user exists.
  const check = async (): Promise<void> => {
    if ((await loadUsers()).some((user) => user.name === name)) throw new Error(`The user ${name} already exists.`)
  }
  const finish = (): void => {
    setName('')
    onDone(isAdmin ? `Created the admin ${name}.` : `Created the user ${name}, who has no privileges yet.`)
  }
  const plan = planUser(name, password, isAdmin)
  return (
    <StatementDialog title="New user" action="Create user" plan={plan} check={check} onDone={finish} onClose={onClose}>
      <TextField label="Name" isFirst value={name} onChange={setName} />
      <PasswordFields value={password} onChange={setPassword} />
      <CheckField label="Admin: has all privileges and manages users" value={isAdmin} onChange={setAdmin} />
    </StatementDialog>
  )
}

export function PasswordDialog({ user, context, onDone, onClose }: UserDialogProps): JSX.Element {
  const [password, setPassword] = useState(NO_PASSWORD)
  const staySignedIn = (): Promise<void> => replacePassword(password.password)
  return (
    <StatementDialog
      title={`Password of ${user.name}`}
      action="Set password"
      plan={planPassword(user.name, password)}
      verify={user.name === context.self ? staySignedIn : undefined}
      onDone={() => onDone(`Set the password of ${user.name}.`)}
      onClose={onClose}
    >
      <PasswordFields isFirst value={password} onChange={setPassword} />
    </StatementDialog>
  )
}

export function PrivilegesDialog(props: UserDialogProps): JSX.Element {
  const { user, context, onDone, onClose } = props
  const { databases } = useAccess()
  const [edits, setEdits] = useState<PrivilegeEdits>({ privileges: new Map() })
  const isAdmin = edits.isAdmin ?? user.isAdmin
  const edit = (database: string, privilege: Privilege): void =>
    setEdits({ ...edits, privileges: new Map(edits.privileges).set(database, privilege) })
  return (
    <StatementDialog
      title={`Privileges of ${user.name}`}
      action="Change privileges"
      plan={planPrivileges(user, edits, context)}
      check={isAdmin ? undefined : () => checkOtherAdmins(props)}
      onDone={() => onDone(`Changed the privileges of ${user.name}.`)}
      onClose={onClose}
    >
      <CheckField
        label="Admin: has all privileges and manages users"
        value={isAdmin}
        onChange={(isAdmin) => setEdits({ ...edits, isAdmin })}
      />
      {isAdmin && databases.length > 0 && <p class="note">The privileges below apply only without the admin role.</p>}
      <div class="grants">
        {databases.map(({ name }) => (
          <label key={name}>
            <span>{name}</span>
            <select
              value={edits.privileges.get(name) ?? user.privileges.get(name) ?? 'NONE'}
              onInput={(event) => edit(name, event.currentTarget.value as Privilege)}
            >
              {Object.entries(PRIVILEGE_LABELS).map(([privilege, label]) => (
                <option key={privilege} value={privilege}>
                  {label}
                </option>
              ))}
            </select>
          </label>
        ))}
      </div>
    </StatementDialog>
  )
}

export function DropUserDialog(props: UserDialogProps): JSX.Element {
  const { user, context, onDone, onClose } = props
  return (
    <StatementDialog
      title="Drop user?"
      action="Drop user"
      plan={planUserDrop(user.name, context)}
      check={() => checkOtherAdmins(props)}
      onDone={() => (user.name === context.self ? leave() : onDone(`Dropped the user ${user.name}.`))}
      onClose={onClose}
    />
  )
}
