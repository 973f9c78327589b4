/** The route that changes single stored values. It takes names literally, so mappings do not apply. */
import { json } from './request'

const PATH = 'api/v1/correct'

export interface TableDescription {
  measurement: string
  tag_keys: string[]
  fields: { name: string; types: string[] }[]
}

export interface DatabaseDescription {
  policies: { name: string; id: string; is_default: boolean; tables: TableDescription[] }[]
  /** Why the node would refuse every step. */
  obstacle: string | null
}

/** A retention policy under its own names. With the id, the node refuses another policy that has taken those names. */
export interface Bucket {
  database: string
  policy: string
  policyId: string
  /** Whether its database has no other policy. */
  isOnlyPolicy?: boolean
}

export interface Series {
  measurement: string
  tags: Record<string, string>
}

/** Times are nanoseconds since 1970, and contents are spelt as in line protocol. Numbers would be rounded. */
export interface ValueChange {
  series: number
  time: string
  field: string
  old?: string
  new?: string
}

export interface Step {
  series: Series[]
  changes: ValueChange[][]
}

/** The indexes of the changes that the node has not made. */
export interface StepReport {
  skipped: number[]
  expired: number[]
}

export const describeDatabase = (database: string, signal: AbortSignal): Promise<DatabaseDescription> =>
  json(PATH, { parameters: { db: database }, signal })

const parametersOf = ({ database, policy, policyId }: Bucket): Record<string, string> => ({
  db: database,
  rp: policy,
  id: policyId,
})

/** The console only removes and restores wrong values, so roll-ups are always computed again. */
export const runStep = (bucket: Bucket, step: Step): Promise<StepReport> =>
  json(PATH, {
    method: 'POST',
    parameters: parametersOf(bucket),
    headers: { 'X-Hyperbytedb-Recompute': 'true' },
    body: JSON.stringify(step),
  })

/** What each value of a step contains now. This changes nothing. */
export async function lookUp(bucket: Bucket, step: Step, signal?: AbortSignal): Promise<(string | null)[]> {
  const parameters = { ...parametersOf(bucket), lookup: 'true' }
  const call = { method: 'POST', parameters, body: JSON.stringify(step), signal } as const
  return (await json<{ contents: (string | null)[] }>(PATH, call)).contents
}
