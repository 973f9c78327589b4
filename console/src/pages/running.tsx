import { useCurrent } from '../current'
import { askToChange } from '../parts/change'
import { type Column, List } from '../parts/list'
import { Page } from '../parts/page'
import { useAccess, useAnyReadableDatabase, useSession } from '../server/access'
import { rows } from '../server/query'

const OWN = 'SHOW QUERIES'
const EVERY_MS = 2000

interface Query {
  id: string
  text: string
  database: string
  duration: string
  status: string
  user: string
}

async function running(database: string, signal: AbortSignal): Promise<Query[]> {
  const listed = await rows(OWN, { database }, signal)
  const found = listed.map(([id, text, database, duration, status, user, token]) => ({
    id: String(id),
    text: String(text),
    database: String(database ?? ''),
    duration: String(duration),
    status: String(status),
    user: token ? `${user} (token ${token})` : String(user ?? ''),
  }))
  return found.filter(({ text }) => text !== OWN)
}

export function Running() {
  return (
    <Page title="Running queries">
      <Queries database={useAnyReadableDatabase()} />
    </Page>
  )
}

/** Whoever may read the database may see all queries. */
function Queries({ database }: { database: string }) {
  const { isAdmin } = useAccess()
  const user = useSession().session?.user
  const loaded = useCurrent(database, (signal) => running(database, signal), EVERY_MS)
  const kill = async ({ id, database }: Query) => {
    if (await askToChange('Kill query', `KILL QUERY ${id}`, { database: database || undefined })) loaded.again()
  }
  const killColumn: Column<Query> = {
    name: '',
    kind: 'action',
    cell: (query) =>
      (isAdmin || query.user === user) && (
        <button type="button" aria-label={`Kill query ${query.id}`} onClick={() => kill(query)}>
          Kill…
        </button>
      ),
  }
  return (
    <List
      label="Running queries"
      loaded={loaded}
      id={({ id }) => id}
      empty="No query is running on this node. The list refreshes every two seconds."
      columns={[
        { name: 'Query', kind: 'long', cell: ({ text }) => <code>{text}</code> },
        { name: 'Database', cell: ({ database }) => database },
        { name: 'User', cell: ({ user }) => user },
        { name: 'Duration', kind: 'number', cell: ({ duration }) => duration },
        { name: 'State', cell: ({ status }) => status },
        killColumn,
      ]}
    />
  )
}
