import { deepEqual, equal, match, ok } from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster, Comparison, DataCheck, Node, Peer } from '../src/server/cluster'
import { nodeReports, nodeStatus } from '../src/server/node-status'
import { verdict } from '../src/server/verdict'

const node = (id: number, state = 'active'): Node => ({
  node_id: id,
  addr: `db${id}`,
  state,
  self: id === 1,
  last_heartbeat: 1_000_000,
  raft: 'voter',
})
const peer = (id: number, lagSeconds = 0): Peer => ({
  node_id: id,
  addr: `db${id}`,
  lag_entries: lagSeconds && 5,
  lag_seconds: lagSeconds,
  hint_bytes: 0,
  hint_age_seconds: 0,
  clock_offset_ms: 0,
  error: '',
})
const comparison = (id: number, state: Comparison['state'], busyHours = 0): Comparison => ({
  node_id: id,
  addr: `db${id}`,
  state,
  error: '',
  measurements: 1,
  busy_hours: busyHours,
  differing: [],
})
const done = (...comparisons: Comparison[]): DataCheck => ({ state: 'done', comparisons, started: 0 })

const HEALTHY: Cluster = {
  nodes: [node(1), node(2), node(3)],
  peers: [peer(2), peer(3)],
  isReplicatorDown: false,
  leader: 'db1',
  problems: [],
  dataCheck: done(comparison(2, 'equal'), comparison(3, 'equal')),
}

function thirdNode(cluster: Cluster): ReturnType<typeof nodeStatus> {
  const report = nodeReports(cluster)[2]
  ok(report)
  return nodeStatus(report, cluster)
}

/** Every combination of what can be known about the third node. */
function* scenarios() {
  for (const state of ['active', 'joining', 'syncing', 'disconnected', 'draining', 'leaving', 'excluded', 'removed']) {
    for (const data of ['equal', 'busy', 'differs', 'unknown', 'missing', 'pending', 'failed'] as const) {
      for (const lagSeconds of [0, 0.1, 60]) {
        const second = comparison(2, 'equal')
        const dataChecks: Record<typeof data, DataCheck> = {
          equal: HEALTHY.dataCheck,
          busy: done(second, comparison(3, 'equal', 2)),
          differs: done(second, comparison(3, 'differs')),
          unknown: done(second, comparison(3, 'unknown')),
          missing: done(second),
          pending: { state: 'pending' },
          failed: { state: 'failed', error: 'timeout' },
        }
        const nodes = [node(1), node(2), node(3, state)]
        const cluster = { ...HEALTHY, nodes, peers: [peer(2), peer(3, lagSeconds)], dataCheck: dataChecks[data] }
        yield { state, data, lagSeconds, cluster, name: `${state}, ${data}, ${lagSeconds} s` }
      }
    }
  }
}

test('the verdict is good only if every node is active, compared and caught up', () => {
  for (const { state, data, lagSeconds, cluster, name } of scenarios()) {
    const { tone, text } = verdict(cluster)
    equal(tone === 'good', state === 'active' && ['equal', 'busy'].includes(data) && lagSeconds < 10, name)
    equal(tone === 'bad', state === 'disconnected' || data === 'differs', name)
    ok(text, name)
    if (state !== 'active' || data === 'differs') match(text, /db3/, name)
  }
})

test('data is called equal only if all of it was compared', () => {
  for (const { data, cluster, name } of scenarios()) {
    const status = thirdNode(cluster).data
    if (data !== 'equal') ok(status?.text !== 'equal' && status?.tone !== 'good', name)
  }
  deepEqual(thirdNode(HEALTHY).data, { text: 'equal', tone: 'good' })
})

test('nothing about a node that is out of contact looks good or zero', () => {
  for (const { state, data, lagSeconds, cluster, name } of scenarios()) {
    if (!['disconnected', 'joining'].includes(state) && data !== 'unknown') continue
    const status = thirdNode(cluster)
    ok(!Object.values(status).some(({ tone }) => tone === 'good'), name)
    match(status.data?.text ?? '', /^(unknown|differs)$/, name)
    match(status.lag?.text ?? '', lagSeconds ? /^at least / : /^(unknown|initial sync)$/, name)
    equal(status.clockOffset?.text, 'unknown', name)
  }
})

test('problems of this node and of the Raft leader spoil the verdict', () => {
  const tone = (change: Partial<Cluster>): string => verdict({ ...HEALTHY, ...change }).tone
  equal(tone({}), 'good')
  equal(tone({ isReplicatorDown: true }), 'bad')
  equal(tone({ leader: null }), 'bad')
  equal(tone({ leader: undefined }), 'doubtful')
  equal(tone({ problems: ['hints: the disk is full'] }), 'doubtful')
  equal(tone({ nodes: [node(1)], peers: [], dataCheck: done() }), 'doubtful')
})

test('a leader without a majority is reported', () => {
  const text = (...states: string[]): string =>
    verdict({ ...HEALTHY, nodes: states.map((state, index) => node(index + 1, state)) }).text
  match(text('active', 'disconnected', 'disconnected'), /^No leader.*no majority/)
  match(text('active', 'disconnected'), /^No leader.*no majority/)
  equal(text('active', 'active', 'disconnected'), 'db3 is disconnected.')
  match(text('disconnected', 'active', 'active'), /^No leader/)
})

test('nodes that have never sent a heartbeat are told apart by their addresses', () => {
  const nodes = [node(1), { ...node(2, 'joining'), node_id: 0 }, { ...node(3, 'joining'), node_id: 0 }]
  const peers = [peer(2), peer(3, 60)].map((entry) => ({ ...entry, node_id: 0 }))
  equal(thirdNode({ ...HEALTHY, nodes, peers }).lag?.text, 'at least 60 s')
})
