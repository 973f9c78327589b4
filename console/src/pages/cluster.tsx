import type { JSX } from 'preact'
import { useCurrent } from '../current'
import { count } from '../format'
import { type Column, Loading, Rows } from '../parts/list'
import { Page } from '../parts/page'
import { Problem } from '../parts/problem'
import { StatusCell } from '../parts/status'
import {
  type Cluster as ClusterState,
  type Comparison,
  checkData,
  type Difference,
  type Membership,
  membership,
} from '../server/cluster'
import { leadership } from '../server/leadership'
import { type NodeReport, type NodeStatus, nodeReports, nodeStatus } from '../server/node-status'
import { verdict } from '../server/verdict'

const MEMBERSHIP_REFRESH_MS = 3000
const COMPARISON_REFRESH_MS = 15_000

export function Cluster(): JSX.Element {
  const load = async (signal: AbortSignal): Promise<{ members?: Membership }> => ({ members: await membership(signal) })
  const { value, error, isLoading, again } = useCurrent('membership', load, MEMBERSHIP_REFRESH_MS)
  const members = value?.members
  // The comparison is loaded separately, because a busy or frozen peer holds it up. Any change of a node's state makes
  // its last result obsolete.
  const states = JSON.stringify(members?.nodes.map(({ addr, state }) => [addr, state]) ?? [])
  const check = useCurrent(states, async (signal) => members && checkData(signal), COMPARISON_REFRESH_MS)
  const state: ClusterState | undefined = members && { ...members, dataCheck: check.value ?? { state: 'pending' } }
  const reload = (): void => {
    again()
    check.again()
  }
  const tools = (
    <button type="button" onClick={reload}>
      Reload
    </button>
  )
  return (
    <Page title="Cluster" tools={tools}>
      <Problem error={error} />
      {isLoading && <Loading />}
      {value && !state && <p class="empty">This node is not part of a cluster.</p>}
      {state && (
        <>
          <Summary state={state} />
          <Nodes state={state} />
          {state.dataCheck.state === 'done' && <Differences comparisons={state.dataCheck.comparisons} />}
        </>
      )}
    </Page>
  )
}

function Summary({ state }: { state: ClusterState }): JSX.Element {
  const { tone, text } = verdict(state)
  return (
    <p class={`verdict ${tone}`} role="status">
      {text}
    </p>
  )
}

function NodeName({ node, leader }: { node: NodeReport; leader: ClusterState['leader'] }): JSX.Element {
  const facts = [node.node_id > 0 && `ID ${node.node_id}`, node.self && 'this node', node.addr === leader && 'leader']
  return (
    <>
      {node.addr}
      <small>{facts.filter(Boolean).join(', ')}</small>
    </>
  )
}

function Nodes({ state }: { state: ClusterState }): JSX.Element {
  const column = (name: string, part: keyof NodeStatus): Column<NodeReport> => ({
    name,
    cell: (node) => {
      const status = nodeStatus(node, state)[part]
      return status && <StatusCell status={status} />
    },
  })
  const columns: Column<NodeReport>[] = [
    { name: 'Node', cell: (node) => <NodeName node={node} leader={leadership(state).leader} /> },
    column('State', 'state'),
    column('Data', 'data'),
    column('Replication lag', 'lag'),
    column('Hinted handoff', 'hints'),
    column('Clock offset', 'clockOffset'),
    column('Last heartbeat', 'heartbeat'),
  ]
  return (
    <>
      <Rows label="Nodes" items={nodeReports(state)} id={({ addr }): string => addr} columns={columns} />
      <p class="note below">
        All values are relative to this node. Replication lag and hinted handoff cover the writes that this node
        accepted. Hinted handoff is the writes that this node keeps on disk for a peer until the peer is back.
      </p>
    </>
  )
}

type PeerDifference = Difference & { addr: string }

const DIFFERENCE_COLUMNS: Column<PeerDifference>[] = [
  { name: 'Peer', cell: ({ addr }) => addr },
  { name: 'Database', cell: ({ database }) => database },
  { name: 'Retention policy', cell: ({ policy }) => policy },
  { name: 'Measurement', kind: 'long', cell: ({ measurement }) => measurement },
  { name: 'Day (UTC)', cell: ({ day }) => day },
  { name: 'Values on this node', kind: 'number', cell: ({ values_here: values }) => count(values) },
  { name: 'Values on the peer', kind: 'number', cell: ({ values_there: values }) => count(values) },
]

const differenceId = ({ addr, database, policy, measurement, day }: PeerDifference): string =>
  JSON.stringify([addr, database, policy, measurement, day])

function Differences({ comparisons }: { comparisons: Comparison[] }): JSX.Element | null {
  const days = comparisons.flatMap(({ addr, differing }) => differing.map((day) => ({ addr, ...day })))
  if (!days.length) return null
  return (
    <>
      <h2>Data differences</h2>
      <p class="faint">Anti-entropy repairs these automatically: each node fetches the points that it is missing.</p>
      <Rows label="Data differences" items={days} id={differenceId} columns={DIFFERENCE_COLUMNS} />
    </>
  )
}
