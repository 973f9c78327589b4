import { identifier } from '../influxql/quote'
import { databases } from '../server/schema'

/** Throws unless a database exists. `CREATE DATABASE` succeeds without effect for a name that is being forwarded. */
export async function assertDatabaseCreated(name: string): Promise<void> {
  if ((await databases()).includes(name)) return
  throw new Error(
    `No database was created: ${name} is the former name of a renamed database, and writes to it are still forwarded. ` +
      `Choose another name, or end the forwarding with DROP DATABASE ${identifier(name)}, which keeps the renamed database.`,
  )
}
