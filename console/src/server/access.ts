/** What the current user may do. The node enforces it; the page only hides what would fail. */
import { route } from '../route'
import { Shared, useShared } from '../shared'
import { hasStatus, json } from './request'
import { accessRevision, credentials } from './session'

const POLL_INTERVAL_MS = 10_000
/** Somebody who has no database is probably waiting for one. */
const EMPTY_POLL_INTERVAL_MS = 2000

export interface Rights {
  read: boolean
  write: boolean
}

export interface DatabaseAccess extends Rights {
  name: string
}

/** The response of `/api/v1/session`. */
export interface Session {
  authentication: boolean
  user: string | null
  admin: boolean
  databases: DatabaseAccess[]
  tasks: Rights
  secrets: Rights
  dashboards: Rights
  tokens: Rights
}

/** Empty while the first response for this user is pending. */
interface SessionState {
  session?: Session
  error?: Error
}

export interface Access {
  isAdmin: boolean
  /** The databases that the user may read or write. */
  databases: DatabaseAccess[]
  tasks: Rights
  secrets: Rights
  dashboards: Rights
  canRead(database: string): boolean
  canWrite(database: string): boolean
}

const NO_RIGHTS: Rights = { read: false, write: false }

const state = new Shared<SessionState>({})

/** The node keeps the dashboards in this database. It is nobody's data, so it is no default and fills no empty node. */
export const DASHBOARDS_DATABASE = '_dashboards'
/** InfluxDB keeps its statistics in this database. */
export const INTERNAL_DATABASE = '_internal'

/** Whether a server fills the database by itself. */
export const isSystemDatabase = (name: string): boolean => name === INTERNAL_DATABASE || name === DASHBOARDS_DATABASE

export const isSignedOut = ({ error }: SessionState): boolean => hasStatus(error, 401)

export const useSession = (): SessionState => useShared(state)

export function useAccess(): Access {
  const {
    admin = false,
    databases = [],
    tasks = NO_RIGHTS,
    secrets = NO_RIGHTS,
    dashboards = NO_RIGHTS,
  } = useSession().session ?? {}
  return {
    isAdmin: admin,
    databases,
    tasks,
    secrets,
    dashboards,
    canRead: (database) => admin || databases.some(({ name, read }) => read && name === database),
    canWrite: (database) => admin || databases.some(({ name, write }) => write && name === database),
  }
}

/**
 * Unless the user is an admin, `SHOW QUERIES`, `SHOW CONTINUOUS QUERIES` and `SHOW BACKFILLS` require a readable database,
 * although their results cover other databases too.
 */
export function useAnyReadableDatabase(): string {
  const { isAdmin, databases } = useAccess()
  return isAdmin ? '' : (databases.find(({ read }) => read)?.name ?? '')
}

async function loadSession(): Promise<SessionState> {
  try {
    const session = await json<Session>('api/v1/session')
    return JSON.stringify(session) === JSON.stringify(state.value.session) ? state.value : { session }
  } catch (error) {
    const failure = { error: error as Error }
    // An outage must not close the open page.
    return state.value.session && !isSignedOut(failure) ? state.value : failure
  }
}

/** Keeps the session current: other admins can change the user's privileges at any time. */
export function watchSession(): void {
  let latestRequest = 0
  let timer: ReturnType<typeof setTimeout> | undefined
  let user = credentials.value?.user
  const refresh = async (): Promise<void> => {
    clearTimeout(timer)
    const request = ++latestRequest
    const next = await loadSession()
    if (request !== latestRequest) return
    state.value = next
    timer = setTimeout(poll, next.session?.databases.length ? POLL_INTERVAL_MS : EMPTY_POLL_INTERVAL_MS)
  }
  const poll = (): void => {
    // A request without valid credentials would reopen the dialog that the user has closed.
    if (!document.hidden && !isSignedOut(state.value)) void refresh()
  }
  credentials.listen(() => {
    if (credentials.value?.user !== user || !state.value.session) state.value = {}
    user = credentials.value?.user
    void refresh()
  })
  accessRevision.listen(poll)
  route.listen(poll)
  document.addEventListener('visibilitychange', poll)
  void refresh()
}
