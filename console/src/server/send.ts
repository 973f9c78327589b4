/** One request to the node. */
import { nodeUrl } from './node-url'
import { RequestError } from './request-error'

export interface Call {
  method?: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
  parameters?: Record<string, string | undefined>
  body?: BodyInit
  accept?: string
  headers?: Record<string, string>
  signal?: AbortSignal
}

export const noAnswer = (): RequestError => new RequestError(0, `${nodeUrl()} does not answer. Is the node running?`)

const needsProxyLogin = (): RequestError =>
  new RequestError(0, 'A proxy in front of the node redirects this page, probably to its login. Reload the page.')

/** Returns a response of any status. */
export async function send(path: string, call: Call, authorization?: string): Promise<Response> {
  const url = new URL(path, nodeUrl())
  for (const [name, value] of Object.entries(call.parameters ?? {})) {
    if (value !== undefined) url.searchParams.set(name, value)
  }

  const headers = new Headers(call.headers)
  if (call.accept) headers.set('Accept', call.accept)
  // No page of another origin can send this header, so the node knows its console behind any proxy.
  headers.set('X-Hyperbytedb-Console', '1')
  if (authorization) headers.set('Authorization', authorization)

  // A proxy with a login of its own needs its cookie, and redirects once that has expired. The node's API does not.
  const options: RequestInit = { ...call, headers, credentials: 'same-origin', redirect: 'manual', cache: 'no-store' }
  const response = await fetch(url, options).catch((error) => {
    throw call.signal?.aborted ? error : noAnswer()
  })
  if (response.type === 'opaqueredirect') throw needsProxyLogin()
  return response
}
