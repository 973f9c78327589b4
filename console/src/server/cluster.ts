import { hasStatus, json } from './request'

export interface Node {
  node_id: number
  addr: string
  state: string
  self: boolean
  /** In milliseconds since 1970. */
  last_heartbeat: number
  raft: string
}

export interface Difference {
  database: string
  policy: string
  measurement: string
  day: string
  values_here: number
  values_there: number
}

/** How the data of another node compares with that of this one. */
export interface Comparison {
  node_id: number
  addr: string
  state: 'equal' | 'differs' | 'unknown'
  error: string
  measurements: number
  busy_hours: number
  differing: Difference[]
}

/** What this node knows of another one's progress. */
export interface Peer {
  node_id: number
  addr: string
  lag_entries: number
  lag_seconds: number
  hint_bytes: number
  hint_age_seconds: number
  clock_offset_ms: number
  error: string
}

/** The nodes of a cluster as this node sees them. */
export interface Membership {
  nodes: Node[]
  peers: Peer[]
  /** Without its replicator, this node knows nothing about the others. */
  isReplicatorDown: boolean
  /** The address of the Raft leader: `null` if there is none, `undefined` if this node could not tell. */
  leader?: string | null
  /** The problems that this node reports, which `hyperbytedb cluster status` prints too. */
  problems: string[]
}

/** The outcome of comparing this node's data with that of its peers. */
export type DataCheck =
  | { state: 'pending' }
  | { state: 'failed'; error: string }
  | { state: 'done'; comparisons: Comparison[]; started: number }

export interface Cluster extends Membership {
  dataCheck: DataCheck
}

/** Returns `undefined` if the node is not part of a cluster. */
export async function membership(signal?: AbortSignal): Promise<Membership | undefined> {
  const get = <T>(path: string) => json<T>(`cluster/${path}`, { signal })
  try {
    // A node alone is asked only once.
    const { nodes, replicator } = await get<{ nodes: Node[]; replicator?: string }>('nodes')
    if (replicator === 'down') return { nodes, peers: [], isReplicatorDown: true, problems: [] }
    const [metrics, leader] = await Promise.all([
      get<{ peers: Peer[]; replicator: string; problems: string[] }>('metrics'),
      get<{ leader_addr: string | null }>('leader').catch(() => undefined),
    ])
    return {
      nodes,
      peers: metrics.peers,
      isReplicatorDown: metrics.replicator === 'down',
      leader: leader?.leader_addr,
      problems: metrics.problems,
    }
  } catch (error) {
    if (hasStatus(error, 404)) return undefined
    throw error
  }
}

/** This can take minutes: a peer may have to read all its files. */
export async function checkData(signal: AbortSignal): Promise<DataCheck> {
  const started = Date.now()
  try {
    const { peers } = await json<{ peers: Comparison[] }>('cluster/replicas', { signal })
    return { state: 'done', comparisons: peers, started }
  } catch (error) {
    return { state: 'failed', error: (error as Error).message }
  }
}
