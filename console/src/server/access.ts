/** What the current user may do. The node enforces it; the page only hides what would fail. */
export interface Access {
  isAdmin: boolean
  canRead(database: string): boolean
  canWrite(database: string): boolean
}

export function useAccess(): Access {
  return { isAdmin: true, canRead: () => true, canWrite: () => true }
}
