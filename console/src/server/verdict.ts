import { moment } from '../format'
import type { Cluster } from './cluster'
import { leadership } from './leadership'
import { isLagging, type NodeReport, nodeReports } from './node-status'

export interface Verdict {
  tone: 'good' | 'doubtful' | 'bad'
  text: string
}

const REPLICATOR_DOWN =
  'The replicator of this node does not respond. Its writes are not replicated, and the state of the other nodes is unknown.'

/** What is wrong with a node, if anything. */
function nodeFinding(node: NodeReport): Verdict | undefined {
  const { addr, state, comparison } = node
  if (state === 'disconnected') return { tone: 'bad', text: `${addr} is disconnected.` }
  if (comparison?.state === 'differs') return { tone: 'bad', text: `The data on ${addr} differs from this node's.` }
  if (state !== 'active') return { tone: 'doubtful', text: `${addr} is ${state}.` }
  if (isLagging(node)) return { tone: 'doubtful', text: `Replication to ${addr} is lagging.` }
  return undefined
}

function findings(cluster: Cluster): Verdict[] {
  const nodes = nodeReports(cluster)
  const all = nodes.flatMap((node) => nodeFinding(node) ?? [])
  const warn = (text: string): number => all.push({ tone: 'doubtful', text })
  const uncompared = nodes.filter((node) => !node.self && !nodeFinding(node) && node.comparison?.state !== 'equal')
  const addresses = uncompared.map(({ addr }) => addr).join(', ')
  const { dataCheck } = cluster
  if (dataCheck.state === 'pending') warn('The comparison of the data has not finished yet.')
  else if (dataCheck.state === 'failed') warn(`The data could not be compared: ${dataCheck.error}.`)
  else if (addresses) warn(`The data on ${addresses} could not be compared.`)
  const { leader, problem } = leadership(cluster)
  if (problem) all.unshift({ tone: 'bad', text: problem })
  else if (!leader) warn('The leader is unknown.')
  if (nodes.length === 1) warn('This node is the only member of its cluster.')
  for (const report of cluster.problems) warn(`This node reports: ${report}.`)
  return all
}

/** The state of the cluster in a few sentences. It is good only if every node is active and was compared. */
export function verdict(cluster: Cluster): Verdict {
  if (cluster.isReplicatorDown) return { tone: 'bad', text: REPLICATOR_DOWN }
  const problems = findings(cluster)
  const { nodes, dataCheck } = cluster
  if (problems.length || dataCheck.state !== 'done') {
    const tone = problems.some(({ tone }) => tone === 'bad') ? 'bad' : 'doubtful'
    return { tone, text: problems.map(({ text }) => text).join(' ') }
  }
  const hasSkippedHours = dataCheck.comparisons.some(({ busy_hours: hours }) => hours > 0)
  const exception = hasSkippedHours ? ' Hours with unflushed points are compared after the next flush.' : ''
  return {
    tone: 'good',
    text: `All ${nodes.length} nodes are active, and no differences were found at ${moment(dataCheck.started)}.${exception}`,
  }
}
