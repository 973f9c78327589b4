import { nodeUrl } from './node-url'
import { RequestError } from './request-error'
import { type Call, noAnswer, send } from './send'
import { accessRevision, askForCredentials, credentials } from './session'

export { nodeUrl } from './node-url'
export { hasStatus, RequestError } from './request-error'
export type { Call } from './send'

/** Set while the page is a display, which has a token or needs none. */
let display: { token?: string } | undefined

/** Makes all further requests use the token of a display. They then never use a session, nor ask for a password. */
export function actAsDisplay(token: string | undefined): void {
  display = { token }
}

/** The node's root as clients want it, without a final slash. */
export const clientUrl = (): string => nodeUrl().replace(/\/$/, '')

/** Whether the browser reaches the node by an address of its own machine. */
export const isOnSameMachine = (): boolean => /^(localhost|127\.[\d.]+|\[::1\])$/.test(location.hostname)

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
    const response = await (as && !display
      ? as.send(path, call)
      : send(path, call, display?.token && `Token ${display.token}`))
    const isRefused = [401, 403].includes(response.status) && path !== 'api/v1/session'
    if (isRefused || call.parameters?.read_only === 'false') accessRevision.value++
    if (response.ok) return response
    const { reason, body } = await reasonOf(response, path)
    if (response.status !== 401 || display) throw new RequestError(response.status, reason, body)
    // Somebody may have signed in meanwhile.
    if (credentials.value === as) await askForCredentials(as ? reason : '')
    if (credentials.value === as) throw new RequestError(401, 'Sign in to see this.')
  }
}

export async function json<T>(path: string, call: Call = {}): Promise<T> {
  return (await request(path, call)).json()
}
