/**
 * What the Cluster page says about each node.
 *
 * The node reports zero for what it cannot measure: a dead peer has no lag until the next write, and no clock offset.
 * It also reports a dead peer as active until several heartbeats are missed. A zero is therefore shown only for a peer
 * that is in contact.
 */
import { bytes, count, counted, distance, duration } from '../format'
import { type Status, UNKNOWN } from '../status'
import type { Cluster, Comparison, Node, Peer } from './cluster'

/** Replication normally takes milliseconds. */
const LAG_WARNING_SECONDS = 10
/** Smaller offsets are within the error of the measurement. */
const CLOCK_OFFSET_MIN_MS = 10

/** A node, with what this node knows about it. This node itself has neither `peer` nor `comparison`. */
export interface NodeReport extends Node {
  peer?: Peer
  comparison?: Comparison
}

export interface NodeStatus {
  state: Status
  data?: Status
  lag?: Status
  hints?: Status
  clockOffset?: Status
  heartbeat?: Status
}

export function nodeReports({ nodes, peers, dataCheck }: Cluster): NodeReport[] {
  const comparisons = dataCheck.state === 'done' ? dataCheck.comparisons : []
  // All nodes that have never sent a heartbeat have the ID 0, so only the address identifies a node.
  return nodes.map((node) => ({
    ...node,
    peer: peers.find(({ addr }) => addr === node.addr),
    comparison: comparisons.find(({ addr }) => addr === node.addr),
  }))
}

export const isLagging = ({ peer }: NodeReport): boolean =>
  peer !== undefined && peer.lag_entries > 0 && peer.lag_seconds >= LAG_WARNING_SECONDS

const isInContact = ({ state, comparison }: NodeReport): boolean =>
  state !== 'disconnected' && state !== 'joining' && comparison?.state !== 'unknown'

/** The states that a node does not leave by itself. */
const OUT_OF_SERVICE = ['disconnected', 'moved', 'excluded', 'removed']

function stateStatus(node: NodeReport): Status {
  const { state, peer, comparison } = node
  // The error of the last attempt to send stays until the next write, even if the peer has long recovered.
  const error = (!isInContact(node) || !!peer?.lag_entries) && peer?.error
  if (OUT_OF_SERVICE.includes(state)) return { text: state, tone: 'bad', details: [error] }
  if (state !== 'active') return { text: state, tone: 'doubtful', details: [error] }
  if (comparison?.state === 'unknown') return { text: 'active at last heartbeat', tone: 'doubtful', details: [error] }
  return { text: state, tone: error ? 'doubtful' : 'good', details: [error] }
}

function dataStatus(node: NodeReport, { dataCheck }: Cluster): Status {
  const { comparison } = node
  if (comparison?.state === 'differs') return { text: 'differs', tone: 'bad' }
  // The comparison may be older than the loss of contact.
  if (!isInContact(node)) return { ...UNKNOWN, details: [comparison?.error !== node.peer?.error && comparison?.error] }
  if (dataCheck.state === 'pending') return { text: 'comparing…', tone: 'faint' }
  if (!comparison) return UNKNOWN
  if (comparison.busy_hours > 0) return { text: 'no differences', details: ['unflushed hours are not compared'] }
  return { text: 'equal', tone: node.state === 'active' && !isLagging(node) ? 'good' : 'doubtful' }
}

function lagStatus(node: NodeReport): Status {
  const { peer } = node
  if (peer?.lag_entries) {
    return {
      text: `${isInContact(node) ? '' : 'at least '}${duration(peer.lag_seconds * 1000)}`,
      tone: isLagging(node) || !isInContact(node) ? 'bad' : undefined,
      details: [`${counted(peer.lag_entries, 'write')} pending`],
    }
  }
  if (node.state === 'syncing') return { text: 'initial sync', tone: 'doubtful' }
  return peer && isInContact(node) ? { text: 'none' } : UNKNOWN
}

function hintStatus(node: NodeReport): Status {
  const { peer } = node
  if (!peer) return UNKNOWN
  if (!peer.hint_bytes) return { text: isInContact(node) ? 'no hints' : 'no hints yet' }
  const age = duration(peer.hint_age_seconds * 1000)
  return { text: bytes(peer.hint_bytes), tone: 'doubtful', details: [`oldest hint: ${age}`] }
}

function clockOffsetStatus(node: NodeReport): Status {
  if (!node.peer || !isInContact(node)) return UNKNOWN
  const offset = node.peer.clock_offset_ms
  return { text: Math.abs(offset) < CLOCK_OFFSET_MIN_MS ? `under ${CLOCK_OFFSET_MIN_MS} ms` : `${count(offset)} ms` }
}

export function nodeStatus(node: NodeReport, cluster: Cluster): NodeStatus {
  if (node.self) {
    return { state: cluster.isReplicatorDown ? { text: 'replicator down', tone: 'bad' } : stateStatus(node) }
  }
  // This node's entry has the time of its clock, which stamped the heartbeats. The browser's clock may differ.
  const now = cluster.nodes.find(({ self }) => self)?.last_heartbeat || Date.now()
  return {
    state: stateStatus(node),
    data: dataStatus(node, cluster),
    lag: lagStatus(node),
    hints: hintStatus(node),
    clockOffset: clockOffsetStatus(node),
    heartbeat: node.last_heartbeat
      ? { text: distance(Math.min(node.last_heartbeat, now), now) }
      : { text: 'never', tone: 'doubtful' },
  }
}
