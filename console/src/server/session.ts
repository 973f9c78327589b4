import { Shared } from '../shared'

export interface Credentials {
  user: string
  password: string
}

/** What the form of the sign-in says, and who waits for its end. */
export interface SignIn {
  reason: string
  end(): void
}

const KEPT = 'credentials'

function kept(): Credentials | undefined {
  const text = sessionStorage.getItem(KEPT)
  return text ? JSON.parse(text) : undefined
}

/** Who asks. They are in the memory of this tab, and in no cookie. */
export const credentials = new Shared<Credentials | undefined>(kept())
export const signIn = new Shared<SignIn | undefined>(undefined)
/** Counts the responses after which the user's privileges or databases may be different. */
export const accessRevision = new Shared(0)

/** Lets requests go on as this user. `keep` outlives a reload of the page, not the tab. */
export function enter(given: Credentials, keep: boolean) {
  if (keep) sessionStorage.setItem(KEPT, JSON.stringify(given))
  else sessionStorage.removeItem(KEPT)
  credentials.value = given
  signIn.value?.end()
}

/** Keeps users signed in who have changed their own password. */
export function replacePassword(password: string): void {
  if (credentials.value) enter({ ...credentials.value, password }, kept() !== undefined)
}

export function leave() {
  sessionStorage.removeItem(KEPT)
  credentials.value = undefined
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
