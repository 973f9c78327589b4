import type { JSX } from 'preact'
import { link } from '../route'
import { useSession } from '../server/access'
import { clientUrl } from '../server/request'
import { Command } from './command'
import { word } from '../shell'

/** How to send the first point: to this database, or to a new one if the node has none. */
export function FirstPoints({ database }: { database?: string }): JSX.Element {
  const { admin, user } = useSession().session ?? {}
  if (!admin && !database) return <p class="empty">You have no privileges on any database. An admin can grant them.</p>
  const url = clientUrl()
  const as = user ? ` --user ${word(user)}` : ''
  const create = `curl${as} ${word(`${url}/query`)} --data-urlencode 'q=CREATE DATABASE demo'`
  const target = `${url}/write?db=${encodeURIComponent(database ?? 'demo')}`
  const write = `curl${as} ${word(target)} --data-binary 'weather,city=Oslo temperature=3.5'`
  return (
    <section class="first">
      <h2>{database ? 'No points yet' : 'No databases yet'}</h2>
      <p>
        <a class="button primary" href={link('write', { db: database })}>
          Import a CSV file
        </a>
      </p>
      <p>{database ? 'Or send a point:' : 'Or create a database and send it a point:'}</p>
      <Command text={database ? write : `${create}\n${write}`} />
      {admin && (
        <>
          <p>Or write sample data, one point a second:</p>
          <Command text={`hyperbytedb demo --url ${url}${as}`} />
        </>
      )}
      <p>
        Clients of InfluxDB 1.x and 2.x connect to <code>{url}</code>. Query in InfluxQL, Flux or SQL.
      </p>
      {admin && (
        <p>
          A client of 2.x, such as Home Assistant, also needs {!database && 'a database and '}a{' '}
          <a href={link('tokens')}>token</a>.
        </p>
      )}
    </section>
  )
}
