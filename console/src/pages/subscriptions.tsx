import { useCurrent } from '../current'
import { identifier } from '../influxql/quote'
import { askToChange } from '../parts/change'
import { Deliveries } from '../parts/deliveries'
import { List } from '../parts/list'
import { Page } from '../parts/page'
import { cellText } from '../result/table'
import { link } from '../route'
import { query } from '../server/query'

interface Subscription {
  database: string
  policy: string
  name: string
  mode: string
  destinations: string
}

async function subscriptions(signal: AbortSignal): Promise<Subscription[]> {
  const [series = []] = await query('SHOW SUBSCRIPTIONS', {}, signal)
  return series.flatMap(({ name: database = '', values = [] }) =>
    values.map(([policy, name, mode, destinations]) => ({
      database,
      policy: String(policy),
      name: String(name),
      mode: String(mode),
      destinations: cellText(destinations),
    })),
  )
}

const REFRESH_MS = 10_000
const EXAMPLE = `CREATE SUBSCRIPTION "name" ON "database"."autogen" DESTINATIONS ALL 'http://host:9092'`

export function Subscriptions() {
  const loaded = useCurrent('subscriptions', subscriptions, REFRESH_MS)
  const drop = async ({ database, policy, name }: Subscription) => {
    const statement = `DROP SUBSCRIPTION ${identifier(name)} ON ${identifier(database)}.${identifier(policy)}`
    if (await askToChange('Drop subscription', statement, { database })) loaded.again()
  }
  return (
    <Page
      title="Subscriptions"
      tools={
        <a class="button" href={link('query', { q: EXAMPLE })}>
          New subscription…
        </a>
      }
    >
      {!!loaded.value?.length && <Deliveries every={REFRESH_MS} />}
      <List
        label="Subscriptions"
        loaded={loaded}
        id={({ database, policy, name }) => JSON.stringify([database, policy, name])}
        empty="No subscriptions. A subscription forwards new points to another server, such as Kapacitor."
        columns={[
          { name: 'Name', cell: ({ name }) => name },
          { name: 'Database', cell: ({ database }) => database },
          { name: 'Retention policy', cell: ({ policy }) => policy },
          { name: 'Mode', cell: ({ mode }) => (mode === 'ALL' ? 'ALL (every destination)' : 'ANY (round robin)') },
          { name: 'Destinations', kind: 'long', cell: ({ destinations }) => destinations },
          {
            name: '',
            kind: 'action',
            cell: (item) => (
              <button type="button" aria-label={`Drop ${item.name}`} onClick={() => drop(item)}>
                Drop…
              </button>
            ),
          },
        ]}
      />
    </Page>
  )
}
