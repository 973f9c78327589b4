/** The clients that have written to this node. All their texts come from strangers. */
import { json } from './request'

export interface ClientProblem {
  time: string
  /** Whether it has occurred within the last ten minutes. */
  is_recent: boolean
  cause: string
  advice: string
  command: string | null
}

export interface Client {
  /** Missing on the Unix socket. */
  address: string | null
  forwarded_for: string | null
  user: string | null
  token_id: string | null
  /** Missing if the token has been revoked. */
  token_description: string | null
  agent: string
  route: string
  database: string
  policy: string
  last_write: string | null
  points: number
  refused_requests: number
  refused_points: number
  problem: ClientProblem | null
}

export interface ClientReport {
  since: string
  is_cluster: boolean
  forgotten: number
  clients: Client[]
  tokens: { id: string; last_use: string }[]
}

export const loadClients = (signal?: AbortSignal): Promise<ClientReport> => json('api/v1/clients', { signal })
