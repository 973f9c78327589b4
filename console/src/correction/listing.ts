/** Finds the bucket behind a chart, and lists its raw readings. */
import { splitBucket } from '../alerts/script'
import { identifier, source } from '../influxql/quote'
import { databaseLabel } from '../names'
import { loadMappings, type Mapping } from '../server/buckets'
import { type Bucket, describeDatabase, lookUp, type TableDescription } from '../server/correction'
import { continuousQueries } from '../server/continuous'
import { type Cell, rows } from '../server/query'
import { json } from '../server/request'
import { tasksWithScripts } from '../server/tasks'
import type { ChartScope } from './chart-scope'
import { nanosecondsOf, type Order, type Place, READINGS_MAX, type Reading, sorted, stepOf } from './readings'

/** The stored measurement that a chart shows. */
export interface ChartTable extends TableDescription {
  bucket: Bucket
  /** The policy under which InfluxQL finds this bucket, in the chart's database. */
  queriedPolicy: string
  mayHaveRollUps: boolean
}

/** An empty policy stands for the default one. */
type Names = Pick<Bucket, 'database' | 'policy' | 'isOnlyPolicy'>

export const bucketText = (names: Names): string => `“${databaseLabel(names, names.isOnlyPolicy)}”`

/** The node also lists a bucket's own names as a mapping, unless another mapping hides them. */
async function findMapping(names: Names, signal: AbortSignal): Promise<Mapping> {
  const mappings = await loadMappings(names.database, signal)
  const found = mappings.find((mapping) => (names.policy ? mapping.retention_policy === names.policy : mapping.default))
  if (!found) throw new Error(`There is no database ${bucketText(names)}.`)
  return found
}

async function ownNames({ bucketID }: Mapping, signal: AbortSignal): Promise<Names> {
  // Without this header, only a request with a token can name a bucket by its id.
  const headers = { 'X-Hyperbytedb-V2-Buckets': '1' }
  const { name } = await json<{ name: string }>(`api/v2/buckets/${bucketID}`, { headers, signal })
  return splitBucket(name)
}

/** Throws an error for the user if no reading of this chart can be removed. */
export async function findTable(scope: ChartScope, signal: AbortSignal): Promise<ChartTable> {
  const chartMapping = scope.usesMappings ? await findMapping(scope, signal) : undefined
  const names = chartMapping ? await ownNames(chartMapping, signal) : scope
  const { policies, obstacle } = await describeDatabase(names.database, signal)
  if (obstacle) throw new Error(obstacle)

  const policy = policies.find(({ name, is_default }) => (names.policy ? name === names.policy : is_default))
  const table = policy?.tables.find(({ measurement }) => measurement === scope.measurement)
  if (!policy || !table) throw new Error(`The database ${bucketText(names)} has no measurement “${scope.measurement}”.`)

  const bucket = {
    database: names.database,
    policy: policy.name,
    policyId: policy.id,
    isOnlyPolicy: policies.length === 1,
  }
  if (!chartMapping) await checkNotHidden(bucket, policy.is_default, signal)

  const queriedPolicy = chartMapping?.retention_policy ?? policy.name
  const mayHaveRollUps = await mayBeRolledUp(bucket.database, signal)
  return { ...table, bucket, queriedPolicy, mayHaveRollUps }
}

/** Whether a continuous query or a task that writes may read the database. If that is not known, one may. */
async function mayBeRolledUp(database: string, signal: AbortSignal): Promise<boolean> {
  try {
    const [queries, tasks] = await Promise.all([continuousQueries('', false, signal), tasksWithScripts(signal)])
    const scripts = tasks.map(({ flux }) => flux).filter((flux) => /\b(to|wideTo)\s*\(/.test(flux))
    return (
      queries.some((query) => query.database === database || query.text.includes(database)) ||
      scripts.some((flux) => flux.includes(database) || flux.includes('bucketID'))
    )
  } catch {
    return true
  }
}

/** The list comes from InfluxQL, which must reach the same bucket as a chart in SQL or Flux. */
async function checkNotHidden(bucket: Names, isDefault: boolean, signal: AbortSignal): Promise<void> {
  const reached = await ownNames(await findMapping(bucket, signal), signal)
  const isSamePolicy = reached.policy ? reached.policy === bucket.policy : isDefault
  if (reached.database === bucket.database && isSamePolicy) return

  throw new Error(
    `The console cannot list the readings of ${bucketText(bucket)}, because a mapping leads that name to ` +
      `${bucketText(reached)}. Use the command “hyperbytedb correct”, which ignores mappings.`,
  )
}

/** Each row of its result has the time, the value, and the value of each tag. */
function listingStatement(scope: ChartScope, table: ChartTable, field: string, order: Order): string {
  const value = `${identifier(field)}::field`
  const [column, ordering] = {
    highest: [`top(${value}, ${READINGS_MAX})`, ''],
    lowest: [`bottom(${value}, ${READINGS_MAX})`, ''],
    newest: [value, `ORDER BY time DESC LIMIT ${READINGS_MAX}`],
    oldest: [value, `ORDER BY time ASC LIMIT ${READINGS_MAX}`],
  }[order]
  const columns = [column, ...table.tag_keys.map((key) => `${identifier(key)}::tag`)]
  const from = source(table.measurement, table.queriedPolicy)
  return `SELECT ${columns.join(', ')} FROM ${from} ${scope.where} ${ordering} ${scope.timeZone}`
}

function placeOf([time, , ...tagValues]: Cell[], { measurement, tag_keys }: ChartTable, field: string): Place {
  const tags = tag_keys.flatMap((key, index) => (tagValues[index] ? [[key, String(tagValues[index])]] : []))
  return { series: { measurement, tags: Object.fromEntries(tags) }, field, time: nanosecondsOf(String(time)) }
}

/** A query only finds the places, because its result tells neither a value's type nor all its digits. */
export async function listReadings(
  scope: ChartScope,
  table: ChartTable,
  choice: { field: string; order: Order },
  signal: AbortSignal,
): Promise<Reading[]> {
  const statement = listingStatement(scope, table, choice.field, choice.order)
  const found = await rows(statement, { database: scope.database }, signal)
  const places = found.map((row) => placeOf(row, table, choice.field))
  if (!places.length) return []

  const contents = await lookUp(table.bucket, stepOf(places, 'old'), signal)
  const readings = places.flatMap((place, index) => {
    const content = contents[index]
    return content ? [{ ...place, content }] : []
  })
  return sorted(readings, choice.order)
}
