/** The one name by which all pages call a database or one of its retention policies, also where the node says "bucket". */
import { splitBucket } from './alerts/script'

/** The policy that a new database gets. */
const FIRST_POLICY = 'autogen'

export function databaseLabel({ database, policy }: { database: string; policy: string }): string {
  return policy && policy !== FIRST_POLICY ? `${database} (retention policy ${policy})` : database
}

export const bucketLabel = (bucket: string): string => databaseLabel(splitBucket(bucket))
