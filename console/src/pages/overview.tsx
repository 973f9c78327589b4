import type { ComponentChildren, JSX } from 'preact'
import { PRIVILEGE_LABELS } from '../admin/user-plans'
import { useCurrent } from '../current'
import { bytes, count } from '../format'
import { ClientNotice } from '../parts/client-notice'
import { FirstPoints } from '../parts/first-points'
import { type Column, Rows } from '../parts/list'
import { NewDatabase } from '../parts/new-database'
import { NodeTiles } from '../parts/node-tiles'
import { Page } from '../parts/page'
import { AuthenticationNotice, BackupNotice } from '../parts/precautions'
import { Problem } from '../parts/problem'
import { TakeoverNotice } from '../parts/takeover'
import { link } from '../route'
import { DASHBOARDS_DATABASE, type DatabaseAccess, useAccess } from '../server/access'
import { type DatabaseSize, loadSizes } from '../server/overview'

const SIZE_INTERVAL_MS = 5000

const NAME_COLUMN: Column<DatabaseAccess> = {
  name: 'Name',
  cell: ({ name, read }) => (read ? <a href={link('schema', { db: name })}>{name}</a> : name),
}

const LINK_COLUMN: Column<DatabaseAccess> = {
  name: '',
  kind: 'action',
  cell: ({ name, read }) => (
    <a href={link(read ? 'query' : 'write', { db: name })}>{read ? 'Explore' : 'Write points'}</a>
  ),
}

const PRIVILEGE_COLUMN: Column<DatabaseAccess> = {
  name: 'Your privileges',
  cell: ({ read, write }) => (read && write ? PRIVILEGE_LABELS.ALL : PRIVILEGE_LABELS[read ? 'READ' : 'WRITE']),
}

const countIfKnown = (value: number | undefined): string => (value === undefined ? 'unknown' : count(value))

const SIZE_CELLS: Record<string, (size: DatabaseSize) => ComponentChildren> = {
  Measurements: ({ measurements }) => countIfKnown(measurements),
  Series: ({ series }) => countIfKnown(series),
  Rows: ({ rows, unflushedRows }) => (
    <>
      {count(rows)}
      {unflushedRows > 0 && <small>{count(unflushedRows)} unflushed</small>}
    </>
  ),
  Size: ({ diskBytes, unflushedBytes }) => (
    <>
      {bytes(diskBytes + unflushedBytes)}
      {unflushedBytes > 0 && <small>{bytes(unflushedBytes)} in memory</small>}
    </>
  ),
}

const useListedDatabases = (): DatabaseAccess[] =>
  useAccess().databases.filter(({ name }) => name !== DASHBOARDS_DATABASE)

function DatabaseTable({ columns }: { columns: Column<DatabaseAccess>[] }): JSX.Element {
  const databases = useListedDatabases()
  return (
    <section>
      <h2>Databases</h2>
      <Rows
        label="Databases"
        items={databases}
        id={({ name }) => name}
        columns={[NAME_COLUMN, ...columns, LINK_COLUMN]}
      />
    </section>
  )
}

/** Only admins may read sizes. */
function DatabasesWithSizes({ names }: { names: string[] }): JSX.Element {
  const { value: sizes, error } = useCurrent(
    JSON.stringify(names),
    (signal) => loadSizes(names, signal),
    SIZE_INTERVAL_MS,
  )
  const columns = Object.entries(SIZE_CELLS).map(([heading, cell]): Column<DatabaseAccess> => ({
    name: heading,
    kind: 'number',
    cell: ({ name }) => {
      const size = sizes?.get(name)
      return size ? cell(size) : error && 'unknown'
    },
  }))
  const hasNoPoints = sizes && [...sizes.values()].every(({ rows, series }) => rows === 0 && series === 0)
  return (
    <>
      <DatabaseTable columns={columns} />
      <Problem error={error} />
      {sizes && !hasNoPoints && <BackupNotice />}
      {hasNoPoints && <FirstPoints database={names[0]} />}
    </>
  )
}

function Databases(): JSX.Element {
  const { isAdmin } = useAccess()
  const databases = useListedDatabases()
  if (!databases.length) return <FirstPoints />
  if (isAdmin) return <DatabasesWithSizes names={databases.map(({ name }) => name)} />
  return <DatabaseTable columns={[PRIVILEGE_COLUMN]} />
}

export function Overview(): JSX.Element {
  const { isAdmin } = useAccess()
  return (
    <Page title="Overview" tools={isAdmin && <NewDatabase />}>
      <AuthenticationNotice />
      {isAdmin && <TakeoverNotice />}
      {isAdmin && <ClientNotice />}
      <NodeTiles />
      <Databases />
    </Page>
  )
}
