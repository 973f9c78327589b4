import { query } from './query'
import { json } from './request'
import { metricSamples } from './samples'

export interface MeasurementUsage {
  measurement: string
  files: number
  bytes: number
  rows: number
}

export interface PolicyUsage {
  database: string
  policy: string
  files: number
  bytes: number
  rows: number
  /** Rows that are only in memory and in the WAL so far. `rows` does not count them. */
  unflushed_rows: number
  /** The memory that the unflushed rows take. */
  unflushed_bytes: number
  /** Files that are still to be merged. */
  debt_files: number
  expired_bytes: number
  /** What will have expired a day from now. */
  expiring_bytes: number
  deleted_bytes: number
  /** Some measurements, the largest first. */
  largest: MeasurementUsage[]
}

type Answer = { databases: { database: string; policies: Omit<PolicyUsage, 'database'>[] }[] }

/** What each policy has on disk. */
export async function usage(signal?: AbortSignal): Promise<PolicyUsage[]> {
  const { databases } = await json<Answer>('api/v1/storage', { signal })
  return databases.flatMap(({ database, policies }) => policies.map((policy) => ({ database, ...policy })))
}

/** The points that a policy drops next. Times are in milliseconds since 1970. */
export interface Expiry {
  database: string
  policy: string
  /** All points before it go. */
  before: number
  at: number
}

/** The next expiry of each policy that does not keep its points for ever. */
export async function expiries(signal?: AbortSignal): Promise<Expiry[]> {
  const [series = []] = await query('SHOW SHARDS', {}, signal)
  const found = new Map<string, Expiry>()
  for (const [, database, policy, , , end, expiry] of series.flatMap(({ values = [] }) => values)) {
    const key = JSON.stringify([database, policy])
    const at = Date.parse(String(expiry))
    if (at && at < (found.get(key)?.at ?? Infinity)) {
      found.set(key, { database: String(database), policy: String(policy), before: Date.parse(String(end)), at })
    }
  }
  return [...found.values()]
}

export interface Free {
  bytes: number
  /** Below it, writes are refused. */
  least: number
}

/** The room on the fullest of the node's disks. */
export async function free(signal?: AbortSignal): Promise<Free> {
  const values = await metricSamples(signal)
  if (!values('hyperbytedb_disk_free_bytes').length) throw new Error('The node does not report its free disk space.')
  return {
    bytes: Math.min(...values('hyperbytedb_disk_free_bytes')),
    least: values('hyperbytedb_disk_free_limit_bytes')[0] ?? 0,
  }
}
