import type { Session } from '../server/access'

/** What a page requires: nothing, a signed-in user, a privilege on some database, reading tasks or dashboards, or an admin. */
export type Requirement = 'none' | 'user' | 'read' | 'write' | 'tasks' | 'dashboards' | 'admin'

export const needsFirstAdmin = ({ authentication, user }: Session): boolean => authentication && user === null

export function meets(session: Session | undefined, requirement: Requirement): boolean {
  if (requirement === 'none') return true
  if (!session) return false
  if (session.admin || requirement === 'user') return true
  if (requirement === 'tasks' || requirement === 'dashboards') return session[requirement].read
  return requirement !== 'admin' && session.databases.some((database) => database[requirement])
}

/** Completes the sentence "This page requires …". */
export function describeRequirement(requirement: Requirement): string {
  if (requirement === 'tasks' || requirement === 'dashboards') return `the right to read ${requirement}`
  return requirement === 'admin' ? 'admin privileges' : `the ${requirement.toUpperCase()} privilege on a database`
}
