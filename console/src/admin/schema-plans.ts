/** Turns the input of the database and retention policy forms into statements. */
import { identifier } from '../influxql/quote'
import { defaultShardDuration, describeDuration, durationLiteral, parseDuration } from './durations'
import { blankNameProblem, type Plan } from './plan'

export interface RetentionPolicy {
  name: string
  /** 0 means forever. */
  durationMs: number
  shardDurationMs: number
  isDefault: boolean
}

export interface PolicyInput {
  name: string
  duration: string
  isDefault: boolean
}

const NEW_DEFAULT =
  'Writes and queries that name no policy will use this one, if their client has the right to. No points are moved into it.'

/** The node refuses most of these names too, but says only "invalid name". */
function nameProblem(name: string): string | undefined {
  if (name === '.' || name === '..') return 'A name cannot be "." or "..".'
  return /[/\\\p{Cc}]/u.test(name)
    ? 'A name cannot contain slashes, backslashes or control characters.'
    : blankNameProblem(name)
}

export function planDatabase(
  name: string,
  duration: string,
  create: (name: string, durationMs: number) => Promise<void>,
): Plan {
  const problem = nameProblem(name)
  if (problem) return { problem }

  const parsed = parseDuration(duration)
  if ('problem' in parsed) return parsed

  return { statement: describeNewDatabase(name, parsed.ms), send: () => create(name, parsed.ms) }
}

export const describeNewDatabase = (name: string, durationMs: number): string =>
  `Create the database “${name}”, which keeps its points ${durationMs ? `for ${describeDuration(durationMs)}` : 'forever'}.`

const policyClause = (database: string, name: string): string =>
  `RETENTION POLICY ${identifier(name)} ON ${identifier(database)}`

export function planNewPolicy(database: string, { name, duration, isDefault }: PolicyInput): Plan {
  const problem = nameProblem(name)
  if (problem) return { problem }
  const parsed = parseDuration(duration)
  if ('problem' in parsed) return parsed
  const options = `DURATION ${durationLiteral(parsed.ms)} REPLICATION 1${isDefault ? ' DEFAULT' : ''}`
  const statement = `CREATE ${policyClause(database, name)} ${options}`
  return { statement, warnings: isDefault ? [NEW_DEFAULT] : [], hasSideEffects: isDefault }
}

export function planPolicyChange(database: string, policy: RetentionPolicy, input: PolicyInput): Plan {
  const parsed = parseDuration(input.duration)
  if ('problem' in parsed) return parsed
  const { ms } = parsed
  const options: string[] = []
  const warnings: string[] = []
  const isNewDuration = durationLiteral(ms) !== durationLiteral(policy.durationMs)
  const isShorter = isNewDuration && (ms || Infinity) < (policy.durationMs || Infinity)
  if (isNewDuration) options.push(`DURATION ${durationLiteral(ms)}`)
  if (isShorter) {
    warnings.push(
      `From now on, the node deletes the points of this policy that are older than ${describeDuration(ms)}.`,
    )
    // The node refuses a duration that is shorter than the shard duration.
    if (ms < policy.shardDurationMs) options.push(`SHARD DURATION ${durationLiteral(defaultShardDuration(ms))}`)
  }
  if (input.isDefault && !policy.isDefault) {
    options.push('DEFAULT')
    warnings.push(NEW_DEFAULT)
  }
  if (!options.length) return { problem: 'Nothing has changed.' }
  const statement = `ALTER ${policyClause(database, policy.name)} ${options.join(' ')}`
  return { statement, warnings, isDestructive: isShorter, hasSideEffects: warnings.length > 0 }
}

export function planPolicyDrop(database: string, policy: RetentionPolicy): Plan {
  const warnings = ['This permanently deletes all points of this policy.']
  if (policy.isDefault) warnings.push('Writes that name no policy will fail until another policy is the default.')
  return {
    statement: `DROP ${policyClause(database, policy.name)}`,
    warnings,
    isDestructive: true,
    hasSideEffects: true,
  }
}
