/** Turns the input of the user forms into statements. */
import { identifier, literal } from '../influxql/quote'
import { blankNameProblem, type Plan } from './plan'

export type Privilege = 'NONE' | 'READ' | 'WRITE' | 'ALL'

export interface User {
  name: string
  isAdmin: boolean
  /** By database. A database without an entry is `NONE`. */
  privileges: Map<string, Privilege>
}

/** Only what the form has touched, so that it does not undo another admin's concurrent change. */
export interface PrivilegeEdits {
  isAdmin?: boolean
  privileges: Map<string, Privilege>
}

export interface PasswordInput {
  password: string
  repeated: string
}

/** Who makes a change. `self` is null if authentication is off. */
export interface UserContext {
  users: User[]
  self: string | null
}

export const PRIVILEGE_LABELS: Record<Privilege, string> = {
  NONE: 'no access',
  READ: 'read',
  WRITE: 'write',
  ALL: 'read and write',
}

function planWithPassword({ password, repeated }: PasswordInput, build: (quoted: string) => string): Plan {
  if (!password) return { problem: 'Enter a password.' }
  if (password !== repeated) return { problem: repeated ? 'The passwords differ.' : 'Repeat the password.' }
  return { statement: build(literal(password)), redacted: build('[REDACTED]') }
}

export function planUser(name: string, password: PasswordInput, isAdmin: boolean): Plan {
  const problem = blankNameProblem(name)
  if (problem) return { problem }
  if (name.includes(':')) return { problem: 'A user with a colon in the name could not sign in.' }
  const role = isAdmin ? ' WITH ALL PRIVILEGES' : ''
  return planWithPassword(password, (quoted) => `CREATE USER ${identifier(name)} WITH PASSWORD ${quoted}${role}`)
}

export const planPassword = (name: string, password: PasswordInput): Plan =>
  planWithPassword(password, (quoted) => `SET PASSWORD FOR ${identifier(name)} = ${quoted}`)

/** A node without an admin lets anybody create one, so the last admin must stay while authentication is on. */
export function lastAdminProblem(name: string, { users, self }: UserContext): string | undefined {
  const admins = users.filter(({ isAdmin }) => isAdmin)
  if (self === null || admins.length !== 1 || admins[0]?.name !== name) return undefined
  return `${name} is the only admin. Without an admin, anybody could create one. Make another user an admin first.`
}

export function planUserDrop(name: string, context: UserContext): Plan {
  const problem = lastAdminProblem(name, context)
  if (problem) return { problem }
  const warnings = ['Clients that use this user will be refused. This cannot be undone.']
  if (name === context.self) warnings.push('You will be signed out.')
  return { statement: `DROP USER ${identifier(name)}`, warnings, isDestructive: true, hasSideEffects: true }
}

export function planPrivileges(user: User, edits: PrivilegeEdits, context: UserContext): Plan {
  const name = identifier(user.name)
  const statements: string[] = []
  const warnings: string[] = []
  for (const [database, privilege] of edits.privileges) {
    if (privilege === (user.privileges.get(database) ?? 'NONE')) continue
    const target = `ON ${identifier(database)}`
    // A grant replaces the previous privilege on its database.
    statements.push(
      privilege === 'NONE' ? `REVOKE ALL ${target} FROM ${name}` : `GRANT ${privilege} ${target} TO ${name}`,
    )
  }
  if (edits.isAdmin === true && !user.isAdmin) statements.push(`GRANT ALL PRIVILEGES TO ${name}`)
  if (edits.isAdmin === false && user.isAdmin) {
    const problem = lastAdminProblem(user.name, context)
    if (problem) return { problem }
    // This comes last, because admins who demote themselves could not run any further statement.
    statements.push(`REVOKE ALL PRIVILEGES FROM ${name}`)
    if (user.name === context.self) warnings.push('You will no longer be able to manage users.')
  }
  if (statements.length === 0) return { problem: 'Nothing has changed.' }
  return { statement: statements.join(';\n'), warnings, hasSideEffects: true }
}
