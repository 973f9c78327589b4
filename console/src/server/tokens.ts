import { bucketLabel } from '../names'
import { json, request } from './request'

const PATH = 'api/v2/authorizations'

export interface Permission {
  action: 'read' | 'write'
  /** Without `id` and `name`, it is for all resources of its type. */
  resource: { type: string; id?: string; name?: string }
}

export interface Token {
  id: string
  user: string
  status: 'active' | 'inactive'
  description: string
  permissions: Permission[]
  createdAt: string
}

export type NewToken = Pick<Token, 'description' | 'permissions'>

export async function loadTokens(signal?: AbortSignal): Promise<Token[]> {
  return (await json<{ authorizations: Token[] }>(PATH, { signal })).authorizations
}

/** Returns the token's text, which the node does not keep. */
export async function createToken(token: NewToken): Promise<string> {
  return (await json<{ token: string }>(PATH, { method: 'POST', body: JSON.stringify(token) })).token
}

export const revokeToken = (id: string): Promise<Response> => request(`${PATH}/${id}`, { method: 'DELETE' })

export const describeRevocation = (id: string): string => `DELETE /${PATH}/${id}`

/** `buckets` has the names of all buckets. */
export function describePermission({ action, resource: { type, id, name } }: Permission, buckets: string[]): string {
  if (name !== undefined) return `${action} ${type === 'buckets' ? bucketLabel(name, buckets) : name}`

  const kind = type === 'buckets' ? 'databases' : type
  return `${action} ${id === undefined ? `all ${kind}` : `${kind}/${id}`}`
}
