import type { Session } from '../server/access'

/** What a page requires: nothing, a signed-in user, a privilege on at least one database, or an admin. */
export type Requirement = 'none' | 'user' | 'read' | 'write' | 'admin'

export const needsFirstAdmin = ({ authentication, user }: Session): boolean => authentication && user === null

export function meets(session: Session | undefined, requirement: Requirement): boolean {
  if (requirement === 'none') return true
  if (!session) return false
  if (session.admin || requirement === 'user') return true
  return requirement !== 'admin' && session.databases.some((database) => database[requirement])
}

/** Completes the sentence "This page requires …". */
export const describeRequirement = (requirement: Requirement): string =>
  requirement === 'admin' ? 'admin privileges' : `the ${requirement.toUpperCase()} privilege on a database`
