import type { JSX } from 'preact'
import { useAccess } from '../server/access'
import { Loading } from './list'
import { Problem } from './problem'
import { useDatabase } from './target'

/**
 * Renders its content with a database that the user may read. `SHOW QUERIES`, `SHOW CONTINUOUS QUERIES` and
 * `SHOW BACKFILLS` require one, although their results cover other databases too.
 */
export function WithReadableDatabase({ children }: { children(database: string): JSX.Element }): JSX.Element {
  const { isAdmin, canRead } = useAccess()
  const { value: names, error } = useDatabase(undefined).databases
  if (isAdmin) return children('')
  if (error) return <Problem error={error} />
  if (!names) return <Loading />
  const database = names.find((name) => canRead(name))
  if (database === undefined) return <p class="empty">This page requires the READ privilege on a database.</p>
  return children(database)
}
