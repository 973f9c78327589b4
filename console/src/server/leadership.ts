/** Decides whether a cluster has a leader that can commit schema changes. */
import type { Membership } from './cluster'

export interface Leadership {
  /** The address of a working leader. */
  leader?: string
  /** Why there is none. Both members are absent if this node could not tell. */
  problem?: string
}

export function leadership({ nodes, leader }: Pick<Membership, 'nodes' | 'leader'>): Leadership {
  const voters = nodes.filter(({ raft }) => raft === 'voter')
  const lost = voters.filter(({ state }) => state === 'disconnected')
  // Raft keeps naming the last leader, even after it has lost its majority or has died.
  if (lost.length > 0 && 2 * lost.length >= voters.length) {
    const reachable = `${voters.length - lost.length} of ${voters.length}`
    return { problem: `No leader: this node reaches no majority (${reachable} nodes), so schema changes fail.` }
  }
  if (leader === null || nodes.some(({ addr, state }) => addr === leader && state === 'disconnected')) {
    return { problem: 'No leader: schema changes fail until one is elected.' }
  }
  return { leader }
}
