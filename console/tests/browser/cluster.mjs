// A cluster's answers, since a test has a single node.
import { HOSTILE } from './node.mjs'

const address = (id) => `db${id}.example.com:8086`

export const member = (id, state) => ({
  node_id: id,
  addr: address(id),
  state,
  self: id === 1,
  last_heartbeat: 1_800_000_000_000 - 1000 * id,
  raft: 'voter',
})
export const peer = (id, pendingWrites = 0, error = '') => ({
  node_id: id,
  addr: address(id),
  lag_entries: pendingWrites,
  lag_seconds: pendingWrites / 100,
  hint_bytes: 500 * pendingWrites,
  hint_age_seconds: pendingWrites / 100,
  clock_offset_ms: 2,
  error,
})
export const comparison = (id, state, details = {}) => ({
  node_id: id,
  addr: address(id),
  state,
  error: '',
  measurements: 9,
  busy_hours: 0,
  differing: [],
  ...details,
})
const day = {
  database: 'telegraf',
  policy: 'autogen',
  measurement: HOSTILE,
  day: '2026-12-20',
  values_here: 864_000,
  values_there: 812_123,
}

/** The responses of a cluster in which the third node is in its initial sync. */
export const SYNCING = {
  nodes: { nodes: [member(1, 'active'), member(2, 'active'), member(3, 'syncing')] },
  metrics: { replicator: 'up', problems: [], peers: [peer(2), peer(3, 1213, 'connection refused')] },
  leader: { leader_addr: address(2) },
  replicas: { peers: [comparison(2, 'equal'), comparison(3, 'differs', { differing: [day] })] },
}

/** Serves `/cluster/NAME` from `responses[NAME]`, which may change later. Without an entry, the request hangs. */
export const pretendCluster = (page, responses = SYNCING) =>
  page.route('**/cluster/*', (route) => {
    const json = responses[new URL(route.request().url()).pathname.split('/').at(-1)]
    return json && route.fulfill({ json })
  })
