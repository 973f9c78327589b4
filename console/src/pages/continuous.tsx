import type { JSX } from 'preact'
import { useCurrent } from '../current'
import { useDraft } from '../drafts'
import { identifier } from '../influxql/quote'
import { BackfillForm } from '../parts/backfill-form'
import { askToChange } from '../parts/change'
import { type Column, List } from '../parts/list'
import { Page } from '../parts/page'
import { StatusCell } from '../parts/status'
import { useDatabase } from '../parts/target'
import { link } from '../route'
import { useAccess, useAnyReadableDatabase } from '../server/access'
import { type ContinuousQuery, continuousQueries, queryKey } from '../server/continuous'
import {
  backfillStatus,
  definition,
  isBackfilling,
  lastRunStatus,
  nextRunStatus,
  stateStatus,
  targetDatabase,
} from '../server/continuous-status'

const REFRESH_MS = 5000

const example = (database: string): string =>
  `CREATE CONTINUOUS QUERY "hourly" ON ${identifier(database)} BACKFILL BEGIN SELECT mean(*) INTO "hourly" FROM "measurement" GROUP BY time(1h), * END`

export function ContinuousQueries(): JSX.Element {
  const { canWrite } = useAccess()
  const { database: latest, databases } = useDatabase(undefined)
  const db = [latest, ...databases].find((name) => name && canWrite(name))
  const create = db && (
    <a class="button" href={link('query', { db, q: example(db) })}>
      New continuous query…
    </a>
  )
  return (
    <Page title="Continuous queries" tools={create}>
      <Queries database={useAnyReadableDatabase()} />
    </Page>
  )
}

const DEFINITION_COLUMNS: Column<ContinuousQuery>[] = [
  {
    name: 'Name',
    kind: 'long',
    cell: (query) => (
      <>
        {query.name}
        <small>
          <code>{definition(query)}</code>
        </small>
      </>
    ),
  },
  { name: 'Database', cell: ({ database }) => database },
]

const RUN_COLUMNS: Column<ContinuousQuery>[] = [
  { name: 'State', cell: ({ runs }) => <StatusCell status={stateStatus(runs, Date.now())} /> },
  { name: 'Last run', cell: ({ runs }) => <StatusCell status={lastRunStatus(runs, Date.now())} /> },
  { name: 'Next run', cell: ({ runs }) => <StatusCell status={nextRunStatus(runs, Date.now())} /> },
]

const BACKFILL_COLUMN: Column<ContinuousQuery> = {
  name: 'Backfill',
  kind: 'long',
  cell: ({ backfill }) => <StatusCell status={backfillStatus(backfill)} />,
}

function Queries({ database }: { database: string }): JSX.Element {
  const { isAdmin, canWrite } = useAccess()
  const load = (signal: AbortSignal): Promise<ContinuousQuery[]> => continuousQueries(database, isAdmin, signal)
  const loaded = useCurrent(JSON.stringify([database, isAdmin]), load, REFRESH_MS)
  const [selectedKey, select] = useDraft('backfill.query', '')
  const queries = loaded.value ?? []
  const selected = queries.find((query) => queryKey(query) === selectedKey)
  const closeForm = (): void => {
    select('')
    loaded.again()
  }
  const actionColumn: Column<ContinuousQuery> = {
    name: '',
    kind: 'action',
    cell: (query) =>
      canWrite(query.database) && (
        <Actions query={query} onBackfill={(): void => select(queryKey(query))} onChange={loaded.again} />
      ),
  }
  return (
    <>
      {selected && <BackfillForm key={selectedKey} query={selected} onClose={closeForm} />}
      <List
        label="Continuous queries"
        loaded={loaded}
        id={queryKey}
        isCurrent={(query): boolean => query === selected}
        empty="No continuous queries. A continuous query downsamples data at regular intervals, so that queries over long time ranges stay fast."
        columns={[
          ...DEFINITION_COLUMNS,
          ...(isAdmin ? RUN_COLUMNS : []),
          BACKFILL_COLUMN,
          ...(queries.some((query) => canWrite(query.database)) ? [actionColumn] : []),
        ]}
      />
      {!isAdmin && queries.length > 0 && (
        <p class="note below">Only administrators can see whether the scheduled runs succeed.</p>
      )}
    </>
  )
}

interface ActionProps {
  query: ContinuousQuery
  onBackfill(): void
  onChange(): void
}

/** The buttons for a user who may write to the query's database. Backfills also require WRITE on the target. */
function Actions({ query, onBackfill, onChange }: ActionProps): JSX.Element {
  const { database, name } = query
  const mayBackfill = useAccess().canWrite(targetDatabase(query)) && query.runs?.state !== 'idle'
  const confirm = (action: string, keywords: string) => async (): Promise<void> => {
    const statement = `${keywords} ${identifier(name)} ON ${identifier(database)}`
    if (await askToChange(action, statement, { database })) onChange()
  }
  return (
    <>
      {mayBackfill && !isBackfilling(query) && (
        <button type="button" aria-label={`Backfill ${name}`} onClick={onBackfill}>
          Backfill…
        </button>
      )}
      {mayBackfill && isBackfilling(query) && (
        <button
          type="button"
          aria-label={`Kill backfill of ${name}`}
          onClick={confirm('Kill backfill', 'KILL BACKFILL')}
        >
          Kill backfill…
        </button>
      )}
      <button
        type="button"
        aria-label={`Drop ${name}`}
        onClick={confirm('Drop continuous query', 'DROP CONTINUOUS QUERY')}
      >
        Drop…
      </button>
    </>
  )
}
