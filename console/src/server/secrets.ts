/** The secrets that tasks read. The node never returns their values. */
import { json, request } from './request'

export interface Secrets {
  /** The route through which they are changed. */
  path: string
  names: string[]
}

export async function loadSecrets(signal?: AbortSignal): Promise<Secrets> {
  const { orgs } = await json<{ orgs: { id: string }[] }>('api/v2/orgs', { signal })
  const [organization] = orgs
  if (!organization) throw new Error('You may not see the organization, to which the secrets belong.')

  const path = `api/v2/orgs/${organization.id}/secrets`
  const { secrets } = await json<{ secrets: string[] }>(path, { signal })
  return { path, names: secrets }
}

export const setSecret = ({ path }: Secrets, name: string, value: string): Promise<Response> =>
  request(path, { method: 'PATCH', body: JSON.stringify({ [name]: value }) })

export const deleteSecret = ({ path }: Secrets, name: string): Promise<Response> =>
  request(`${path}/${encodeURIComponent(name)}`, { method: 'DELETE' })
