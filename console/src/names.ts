/** The one name by which all pages call a database or one of its retention policies, also where the node says "bucket". */
import { splitBucket } from './alerts/script'

/** An empty policy stands for the default one. The policy of a database that has no other needs no name. */
export function databaseLabel(
  { database, policy }: { database: string; policy: string },
  isOnlyPolicy = false,
): string {
  return policy && !isOnlyPolicy ? `${database} (retention policy ${policy})` : database
}

/** `all` has the names of the node's buckets. */
export function bucketLabel(bucket: string, all: string[]): string {
  const names = splitBucket(bucket)
  const siblings = all.filter((other) => other === names.database || other.startsWith(`${names.database}/`))
  return databaseLabel(names, siblings.length === 1)
}
