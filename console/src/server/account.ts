/** A user who has signed in. The password stays in the memory of its tab, and is exchanged for sessions. */
import { type Call, send } from './send'
import { type StoredSession, storeSession } from './stored-session'

/** The sessions that are kept, which is enough for the members behind a load balancer. The node tries no more. */
const KEYS_MAX = 12
/** A request may wait this long for sessions, which it does not need itself. */
const SIGN_IN_LIMIT_MS = 5000
/** A load balancer may send a request to any member. After this many requests, each has probably had one. */
const BALANCER_TRIES = 6
/** After a sign-in that has brought no new session, the next requests do not each try again. */
const PAUSE_AFTER_NO_SESSION_MS = 60_000

function basic(user: string, password: string): string {
  const bytes = new TextEncoder().encode(`${user}:${password}`)
  return `Basic ${btoa(String.fromCharCode(...bytes))}`
}

const sessionHeader = (keys: string[]): string => `Session ${keys.join(',')}`

export class Account implements StoredSession {
  readonly user: string
  readonly stays: boolean
  keys: string[]
  /** False for a token, for example, and once the user has left. */
  private opensSessions = true
  private opening?: Promise<void>
  private pausedUntil = 0

  constructor(
    { user, keys, stays }: StoredSession,
    /** Missing after a reload. */
    private readonly password?: string,
  ) {
    this.user = user
    this.keys = keys
    this.stays = stays
  }

  get hasPassword(): boolean {
    return this.password !== undefined
  }

  /** Falls back on the password if the node knows none of the sessions, because it has restarted or is another member. */
  async send(path: string, call: Call): Promise<Response> {
    const { user, password, keys } = this
    if (password === undefined) return this.sendWithSessions(path, call)

    const resumed = keys.length > 0 ? await send(path, call, sessionHeader(keys)) : undefined
    if (resumed && resumed.status !== 401) return resumed

    const response = await send(path, call, basic(user, password))
    if (response.ok && this.opensSessions && this.keys === keys && performance.now() >= this.pausedUntil) {
      this.opening ??= this.openSessions(password).finally(() => (this.opening = undefined))
      await this.opening
    }
    return response
  }

  /** A refused request has changed nothing, and its repetition may reach a member that has one of the sessions. */
  private async sendWithSessions(path: string, call: Call): Promise<Response> {
    for (let attempt = 1; ; attempt++) {
      const response = await send(path, call, sessionHeader(this.keys))
      if (response.status !== 401 || attempt === BALANCER_TRIES) return response
      void response.body?.cancel()
    }
  }

  /** Signs in until several answers in a row have brought no new session. */
  private async openSessions(password: string): Promise<void> {
    const before = this.keys
    const limit = new AbortController()
    const timer = setTimeout(() => limit.abort(), SIGN_IN_LIMIT_MS)

    try {
      let triesLeft = BALANCER_TRIES
      for (let count = 0; triesLeft > 0 && count < BALANCER_TRIES * KEYS_MAX && this.opensSessions; count++) {
        triesLeft = (await this.openSession(password, limit.signal)) ? BALANCER_TRIES : triesLeft - 1
      }
    } catch {
      // The password goes on working, and a later request tries again.
    }
    clearTimeout(timer)

    if (this.keys === before) this.pausedUntil = performance.now() + PAUSE_AFTER_NO_SESSION_MS
  }

  /** Returns whether the node has opened a new one. */
  private async openSession(password: string, signal: AbortSignal): Promise<boolean> {
    const call: Call = { method: 'POST', body: this.keys.join(','), signal }
    const response = await send('api/v2/signin', call, basic(this.user, password))
    if (response.status === 401) this.opensSessions = false
    if (response.status !== 200) return false

    const { session } = await response.json()
    if (session === null) this.opensSessions = false
    if (session === null || this.keys.includes(session)) return false

    this.keys = [session, ...this.keys].slice(0, KEYS_MAX)
    if (this.opensSessions) storeSession(this)
    return true
  }

  /** Keeps a request that is still under way from storing a session. */
  retire(): void {
    this.opensSessions = false
  }

  /** A session that cannot be ended now ends after an hour, and nobody has its key meanwhile. */
  async endSessions(): Promise<void> {
    await this.opening

    let openCount = this.keys.length
    for (let attempt = 0; attempt < BALANCER_TRIES * this.keys.length && openCount > 0; attempt++) {
      const response = await send('api/v2/signout', { method: 'POST' }, sessionHeader(this.keys)).catch(() => undefined)
      if (response?.ok) openCount--
    }
  }
}
