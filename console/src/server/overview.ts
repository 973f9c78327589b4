/** What the Overview page reads from the node. None of it is a query, so it does not add to the query rate. */
import { sumDuration } from '../admin/durations'
import type { CounterSample } from '../admin/rates'
import { counted } from '../format'
import type { Status } from '../status'
import type { Node } from './cluster'
import { leadership } from './leadership'
import { hasStatus, json } from './request'
import { metricSamples } from './samples'
import { usage } from './storage'

const sum = (values: number[]): number => values.reduce((total, value) => total + value, 0)

export async function loadHealth(signal: AbortSignal): Promise<Status> {
  try {
    // A healthy node appends its warnings to the message.
    const [summary, ...warnings] = (await json<{ message: string }>('health', { signal })).message.split('; ')
    if (warnings.length) return { text: 'warning', tone: 'doubtful', details: warnings }
    return { text: 'healthy', tone: 'good', details: [summary] }
  } catch (error) {
    if (hasStatus(error, 503)) return { text: 'unhealthy', tone: 'bad', details: [error.message] }
    if (hasStatus(error, 0)) return { text: 'unreachable', tone: 'bad' }
    throw error
  }
}

export async function loadVersion(signal: AbortSignal): Promise<Status> {
  const { version } = await json<{ version: string }>('ping', { parameters: { verbose: 'true' }, signal })
  // Clients check the version, so it begins with InfluxDB's.
  const [influxVersion, ownVersion] = version.split('-hyperbytedb.')
  return ownVersion ? { text: ownVersion, details: [`compatible with InfluxDB ${influxVersion}`] } : { text: version }
}

export async function loadCounters(signal: AbortSignal): Promise<CounterSample> {
  const values = await metricSamples(signal).catch((error: unknown) => {
    throw hasStatus(error, 404) ? new Error('Metrics are off (metrics.enabled), or a proxy hides them.') : error
  })
  const required = (name: string): number => {
    const samples = values(name)
    if (!samples.length) throw new Error(`The node does not report ${name}.`)
    return sum(samples)
  }
  const sqlRequests = sum(values('hyperbytedb_http_requests_total', 'route="/api/v1/sql"'))
  return {
    seconds: performance.now() / 1000,
    uptimeSeconds: required('hyperbytedb_uptime_seconds'),
    points: required('hyperbytedb_ingestion_points_total'),
    queries: required('hyperbytedb_query_requests_total') + sqlRequests,
  }
}

export async function loadUptimeMs(signal: AbortSignal): Promise<number> {
  try {
    return sumDuration((await json<{ up: string }>('ready', { signal })).up)
  } catch (error) {
    // A node that cannot store writes is not ready, but it still has metrics.
    if (hasStatus(error, 503)) return (await loadCounters(signal)).uptimeSeconds * 1000
    throw error
  }
}

export async function loadLeader(signal: AbortSignal): Promise<Status> {
  const members = await json<{ nodes: Node[]; replicator?: string }>('cluster/nodes', { signal }).catch(
    (error: unknown) => {
      if (!hasStatus(error, 404)) throw error
    },
  )
  if (!members) return { text: 'single node', details: ['not part of a cluster'] }
  if (members.replicator === 'down')
    return { text: 'unknown', tone: 'bad', details: ["This node's replicator is down."] }
  const { leader_addr: reported } = await json<{ leader_addr: string | null }>('cluster/leader', { signal })
  const { nodes } = members
  const active = nodes.filter(({ state }) => state === 'active').length
  const details = [`${active} of ${counted(nodes.length, 'node')} active`]
  const { leader, problem } = leadership({ nodes, leader: reported })
  if (!leader) return { text: 'none', tone: 'bad', details: [problem, ...details] }
  return { text: leader, tone: active < nodes.length ? 'doubtful' : undefined, details }
}

export interface DatabaseSize {
  measurements?: number
  series?: number
  /** Includes the unflushed rows. */
  rows: number
  unflushedRows: number
  diskBytes: number
  unflushedBytes: number
}

type DebugVars = Record<string, { values?: { numMeasurements?: number; numSeries?: number } } | undefined>

export async function loadSizes(names: string[], signal: AbortSignal): Promise<Map<string, DatabaseSize>> {
  const [allPolicies, vars] = await Promise.all([usage(signal), json<DebugVars>('debug/vars', { signal })])
  const size = (name: string): DatabaseSize => {
    const policies = allPolicies.filter(({ database }) => database === name)
    const counts = vars[`database:${name}`]?.values
    return {
      measurements: counts?.numMeasurements,
      series: counts?.numSeries,
      rows: sum(policies.map((policy) => policy.rows + policy.unflushed_rows)),
      unflushedRows: sum(policies.map((policy) => policy.unflushed_rows)),
      diskBytes: sum(policies.map((policy) => policy.bytes)),
      unflushedBytes: sum(policies.map((policy) => policy.unflushed_bytes)),
    }
  }
  return new Map(names.map((name) => [name, size(name)]))
}
