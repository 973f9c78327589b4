/** Retention policies, and which measurements each of them has. */
import { sumDuration } from '../admin/durations'
import type { RetentionPolicy } from '../admin/schema-plans'
import { containing, identifier } from '../influxql/quote'
import { query, rows } from './query'
import { NAMES_MAX } from './schema'

export async function loadPolicies(database: string, signal?: AbortSignal): Promise<RetentionPolicy[]> {
  const policies = await rows(`SHOW RETENTION POLICIES ON ${identifier(database)}`, {}, signal)
  return policies.map(([name, duration, shardDuration, , isDefault]) => ({
    name: String(name),
    durationMs: sumDuration(String(duration)),
    shardDurationMs: sumDuration(String(shardDuration)),
    isDefault: isDefault === true,
  }))
}

export interface PolicyMeasurements {
  policy: RetentionPolicy
  names: string[]
}

/** Lists each policy separately, so that a policy with many measurements cannot use up the limit of the others. */
async function listMeasurements(database: string, filter: string, signal: AbortSignal): Promise<PolicyMeasurements[]> {
  const policies = await loadPolicies(database, signal)
  if (!policies.length) return []
  policies.sort((a, b) => Number(b.isDefault) - Number(a.isDefault))
  const statements = policies.map(
    ({ name }) => `SHOW MEASUREMENTS ON ${identifier(database)}.${identifier(name)} ${filter} LIMIT ${NAMES_MAX}`,
  )
  const results = await query(statements.join(';'), {}, signal)
  return policies
    .map((policy, index) => ({ policy, names: (results[index]?.[0]?.values ?? []).map(([name]) => String(name)) }))
    .filter(({ names }) => names.length > 0)
}

/** The measurements whose name contains a text, by policy. The default policy comes first. */
export const searchMeasurements = (
  database: string,
  text: string,
  signal: AbortSignal,
): Promise<PolicyMeasurements[]> =>
  listMeasurements(database, text && `WITH MEASUREMENT =~ ${containing(text)}`, signal)

/** The policies that have a measurement. The default policy comes first. */
export const policiesWith = (
  database: string,
  measurement: string,
  signal: AbortSignal,
): Promise<PolicyMeasurements[]> => listMeasurements(database, `WITH MEASUREMENT = ${identifier(measurement)}`, signal)
