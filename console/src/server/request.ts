import { RequestError } from './request-error'
import { accessRevision, askForCredentials, type Credentials, credentials } from './session'

export { hasStatus, RequestError } from './request-error'

export interface Call {
  method?: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
  parameters?: Record<string, string | undefined>
  body?: BodyInit
  accept?: string
  headers?: Record<string, string>
  signal?: AbortSignal
}

/** The node's root, with the prefix that a proxy may have put in front of it. */
export const nodeUrl = () => new URL('..', location.href.replace(/[?#].*/, '')).href

/** The node's root as clients want it, without a final slash. */
export const clientUrl = (): string => nodeUrl().replace(/\/$/, '')

/** Whether the browser reaches the node by an address of its own machine. */
export const isOnSameMachine = (): boolean => /^(localhost|127\.[\d.]+|\[::1\])$/.test(location.hostname)

function authorization({ user, password }: Credentials): string {
  const bytes = new TextEncoder().encode(`${user}:${password}`)
  return `Basic ${btoa(String.fromCharCode(...bytes))}`
}

const noAnswer = (): RequestError => new RequestError(0, `${nodeUrl()} does not answer. Is the node running?`)

async function send(path: string, call: Call, as: Credentials | undefined): Promise<Response> {
  const url = new URL(path, nodeUrl())
  for (const [name, value] of Object.entries(call.parameters ?? {})) {
    if (value !== undefined) url.searchParams.set(name, value)
  }
  const headers = new Headers(call.headers)
  if (call.accept) headers.set('Accept', call.accept)
  // No page of another origin can send this header, so the node knows its console behind any proxy.
  headers.set('X-Hyperbytedb-Console', '1')
  if (as) headers.set('Authorization', authorization(as))
  try {
    // With credentials of its own, the browser would open a form of its own.
    return await fetch(url, { ...call, headers, credentials: 'omit', cache: 'no-store' })
  } catch (error) {
    if (call.signal?.aborted) throw error
    throw noAnswer()
  }
}

/** The text of an error, which the node has as JSON, but for paths that it does not know. Throws if a proxy misses the node. */
async function reasonOf(response: Response, path: string): Promise<{ reason: string; body?: unknown }> {
  const text = await response.text()
  try {
    const body = JSON.parse(text)
    return { reason: body.error ?? body.message ?? text, body }
  } catch {
    if (response.status === 404)
      return { reason: `This server does not have /${path}: it is older than this page, or a proxy hides the path.` }
    // An error in CSV has its plain text in a header.
    const header = response.headers.get('X-Influxdb-Error')
    if (header) return { reason: header }

    const isPage = text.trimStart().startsWith('<')
    const isNodeAway = [502, 504].includes(response.status) || (response.status === 503 && (isPage || !text))
    if (isNodeAway) throw noAnswer()
    if (isPage)
      return { reason: `A proxy in front of the node has answered with status ${response.status}. Its log says why.` }
    return { reason: text.trim() || response.statusText || `status ${response.status}` }
  }
}

/** Asks the node, and for credentials where it wants some. Throws unless the answer is a success. */
export async function request(path: string, call: Call = {}): Promise<Response> {
  for (;;) {
    const as = credentials.value
    const response = await send(path, call, as)
    const isRefused = [401, 403].includes(response.status) && path !== 'api/v1/session'
    if (isRefused || call.parameters?.read_only === 'false') accessRevision.value++
    if (response.ok) return response
    const { reason, body } = await reasonOf(response, path)
    if (response.status !== 401) throw new RequestError(response.status, reason, body)
    // Somebody may have signed in meanwhile.
    if (credentials.value === as) await askForCredentials(as ? reason : '')
    if (credentials.value === as) throw new RequestError(401, 'Sign in to see this.')
  }
}

export async function json<T>(path: string, call: Call = {}): Promise<T> {
  return (await request(path, call)).json()
}
