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
  /** The newest timestamp of the last write. A member of the previous release sends none of the optional members. */
  newest_point?: string | null
  clock_warning?: string | null
  points: number
  refused_requests: number
  refused_points: number
  problem: ClientProblem | null
  earlier_problems?: ClientProblem[]
}

export interface ClientReport {
  since: string
  is_cluster: boolean
  forgotten: number
  clients: Client[]
  tokens: { id: string; last_use: string }[]
  tokens_since?: string
  /** The ids of the tokens whose user lacks some of their rights. */
  held_back_tokens?: string[]
  /** What concerns all clients behind a proxy. */
  warning?: string | null
}

export const loadClients = (signal?: AbortSignal): Promise<ClientReport> => json('api/v1/clients', { signal })
