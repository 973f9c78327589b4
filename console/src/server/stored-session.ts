/** What the browser stores of a sign-in. It is never a password, and each node has its own entries. */
import { readPreference, writePreference } from '../preferences'
import { nodeKey } from './node-url'

export interface StoredSession {
  user: string
  /** The newest first. A session is valid only on its node, so behind a load balancer there is one for each. */
  keys: string[]
  /** Whether it outlives its tab. */
  stays: boolean
}

const SESSION = nodeKey('session')
/** Its value changes with each signing out, which tells the other tabs, and also those that are not loaded now. */
const SIGN_OUT = nodeKey('sign-out')

/** A browser may block storage. The sign-in then lasts until the page is reloaded. */
function withStorage<T>(stays: boolean, use: (storage: Storage) => T): T | undefined {
  try {
    return use(stays ? localStorage : sessionStorage)
  } catch {
    return undefined
  }
}

export function readSession(stays: boolean): StoredSession | undefined {
  return withStorage(stays, (storage) => {
    const { user, keys, signOut } = JSON.parse(storage.getItem(SESSION) ?? '{}')
    const isValid = typeof user === 'string' && Array.isArray(keys) && signOut === readPreference(SIGN_OUT)
    return isValid ? { user, keys, stays } : undefined
  })
}

export function storeSession({ user, keys, stays }: StoredSession): void {
  const text = JSON.stringify({ user, keys, signOut: readPreference(SIGN_OUT) })
  withStorage(stays, (storage) => storage.setItem(SESSION, text))
}

export function removeSession(stays: boolean): void {
  withStorage(stays, (storage) => storage.removeItem(SESSION))
}

export function announceSignOut(): void {
  writePreference(SIGN_OUT, String(Math.random()))
}

export function watchOtherTabs({ onSession, onSignOut }: { onSession(): void; onSignOut(): void }): void {
  addEventListener('storage', ({ key }) => {
    if (key === SESSION) onSession()
    if (key === SIGN_OUT) onSignOut()
  })
}
