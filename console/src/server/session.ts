import { Shared } from '../shared'
import { Account } from './account'
import { announceSignOut, readSession, removeSession, watchOtherTabs } from './stored-session'

export interface Credentials {
  user: string
  password: string
}

/** What the form of the sign-in says, and who waits for its end. */
export interface SignIn {
  reason: string
  end(): void
}

/** Who asks. The browser has nothing of it in a cookie. */
export const credentials = new Shared<Account | undefined>(undefined)
export const signIn = new Shared<SignIn | undefined>(undefined)
/** Counts the responses after which the user's privileges or databases may be different. */
export const accessRevision = new Shared(0)

function replaceAccount(next: Account | undefined): void {
  credentials.value?.retire()
  credentials.value = next
  if (next) signIn.value?.end()
}

/** Lets requests go on as this user. The session outlives a reload of the page, and with `stays` also its tab. */
export function enter({ user, password }: Credentials, stays: boolean): void {
  const previous = credentials.value
  if (previous) removeSession(previous.stays)
  replaceAccount(new Account({ user, keys: [], stays }, password))
  void previous?.endSessions()
}

/** Keeps users signed in who have changed their own password. */
export async function replacePassword(password: string): Promise<void> {
  if (!credentials.value) return

  enter({ user: credentials.value.user, password }, credentials.value.stays)
  // The old session has ended, and any request opens a new one. If this one fails, the password has still been changed.
  await credentials.value.send('api/v1/session', {}).catch(() => undefined)
}

function leaveInThisTab(): void {
  const previous = credentials.value
  removeSession(false)
  replaceAccount(undefined)
  void previous?.endSessions()
}

/** Signs out in every tab. */
export function leave(): void {
  const staying = readSession(true)
  if (staying && !credentials.value?.stays) void new Account(staying).endSessions()

  removeSession(true)
  announceSignOut()
  leaveInThisTab()
}

/** Another tab may have the password, and so have signed in again after a restart of the node. */
function takeUpStoredSession(): void {
  const stored = readSession(true)
  const current = credentials.value
  if (!stored || !current?.stays || current.user !== stored.user) return

  if (current.hasPassword) current.keys = stored.keys
  else replaceAccount(new Account(stored))
}

/** Takes up the session that the browser has stored. `onSignOut` is called when the user signs out in another tab. */
export function resumeSession(onSignOut: () => void): void {
  const stored = readSession(false) ?? readSession(true)
  credentials.value = stored && new Account(stored)

  watchOtherTabs({
    onSession: takeUpStoredSession,
    onSignOut: () => {
      if (credentials.value) onSignOut()
      leaveInThisTab()
    },
  })
}

let waiting: Promise<void> | undefined

/** Opens the form, once for all requests that wait, and returns when it is closed. */
export function askForCredentials(reason: string): Promise<void> {
  waiting ??= new Promise<void>((resolve) => {
    signIn.value = { reason, end: resolve }
  }).finally(() => {
    waiting = undefined
    signIn.value = undefined
  })
  return waiting
}
