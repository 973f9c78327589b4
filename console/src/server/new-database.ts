import { assertDatabaseCreated } from '../admin/created'
import { durationLiteral } from '../admin/durations'
import { identifier } from '../influxql/quote'
import { createBucket } from './buckets'
import { execute } from './query'
import { databases } from './schema'

/** No bucket's name may begin with this, so only InfluxQL can create such a database. */
const RESERVED_PREFIX = '_'

/** Creates a database as a bucket, because some clients of 2.x do not find what `CREATE DATABASE` creates. */
export async function createDatabase(name: string, durationMs: number): Promise<void> {
  // A bucket called `a/b` would be the policy `b` of the database `a`.
  if (name.includes('/')) throw new Error('The name of a database cannot have a slash. Choose another name.')
  if ((await databases()).includes(name)) throw new Error(`The database ${name} already exists.`)

  if (name.startsWith(RESERVED_PREFIX)) {
    const options = durationMs ? ` WITH DURATION ${durationLiteral(durationMs)}` : ''
    await execute({ text: `CREATE DATABASE ${identifier(name)}${options}`, target: {}, isConfirmed: true })
    await assertDatabaseCreated(name)
  } else {
    await createBucket(name, durationMs / 1000)
  }
}
