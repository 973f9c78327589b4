import type { Privilege, User } from '../admin/user-plans'
import { identifier } from '../influxql/quote'
import { type Cell, query, rows } from './query'

/** As `SHOW GRANTS` spells them. */
const PRIVILEGES: Record<string, Privilege> = { READ: 'READ', WRITE: 'WRITE', 'ALL PRIVILEGES': 'ALL' }

function parseGrants(grants: Cell[][]): Map<string, Privilege> {
  const privileges = new Map<string, Privilege>()
  for (const [database, text] of grants) {
    const privilege = PRIVILEGES[String(text)]
    if (privilege) privileges.set(String(database), privilege)
  }
  return privileges
}

export async function loadUsers(signal?: AbortSignal): Promise<User[]> {
  const users = await rows('SHOW USERS', {}, signal)
  if (!users.length) return []
  const statements = users.map(([name]) => `SHOW GRANTS FOR ${identifier(String(name))}`)
  const grants = await query(statements.join(';'), {}, signal)
  return users
    .map(([name, isAdmin], index) => ({
      name: String(name),
      isAdmin: isAdmin === true,
      privileges: parseGrants(grants[index]?.[0]?.values ?? []),
    }))
    .sort((a, b) => a.name.localeCompare(b.name))
}
