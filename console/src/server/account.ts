/** A user who has signed in. The password stays in the memory of its tab, and is exchanged for sessions. */
import { type Call, send } from './send'
import { type StoredSession, storeSession } from './stored-session'

/** The sessions that are kept, which is enough for the members behind a load balancer. The node tries no more. */
const KEYS_MAX = 12
/** A request may wait this long for a session, which it does not need itself. */
const SIGN_IN_LIMIT_MS = 5000
/** A load balancer may send a request to any member, so ending a session can take several. */
const SIGN_OUTS_PER_KEY = 4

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
    if (password === undefined) return send(path, call, sessionHeader(keys))

    const resumed = keys.length > 0 ? await send(path, call, sessionHeader(keys)) : undefined
    if (resumed && resumed.status !== 401) return resumed

    const response = await send(path, call, basic(user, password))
    if (response.ok && this.opensSessions && this.keys === keys) {
      this.opening ??= this.openSession(password).finally(() => (this.opening = undefined))
      await this.opening
    }
    return response
  }

  private async openSession(password: string): Promise<void> {
    try {
      const call: Call = { method: 'POST', signal: AbortSignal.timeout(SIGN_IN_LIMIT_MS) }
      const response = await send('api/v2/signin', call, basic(this.user, password))
      if (response.status >= 500) return
      if (response.status !== 200) {
        this.opensSessions = false
        return
      }

      const { session } = await response.json()
      this.keys = [session, ...this.keys].slice(0, KEYS_MAX)
      if (this.opensSessions) storeSession(this)
    } catch {
      // The password goes on working, and the next request tries again.
    }
  }

  /** Keeps a request that is still under way from storing a session. */
  retire(): void {
    this.opensSessions = false
  }

  /** A session that cannot be ended now ends after an hour, and nobody has its key meanwhile. */
  async endSessions(): Promise<void> {
    await this.opening

    let openCount = this.keys.length
    for (let attempt = 0; attempt < SIGN_OUTS_PER_KEY * this.keys.length && openCount > 0; attempt++) {
      const response = await send('api/v2/signout', { method: 'POST' }, sessionHeader(this.keys)).catch(() => undefined)
      if (response?.ok) openCount--
    }
  }
}
