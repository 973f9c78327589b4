import { useCurrent } from '../current'
import { count, counted } from '../format'
import { FirstPoints } from '../parts/first-points'
import { type Column, Loading, Rows } from '../parts/list'
import { Page } from '../parts/page'
import { Problem } from '../parts/problem'
import { Share } from '../parts/share'
import { DatabaseSelect, useDatabase } from '../parts/target'
import { go, link } from '../route'
import { json } from '../server/request'

interface Measurement {
  name: string
  series: number
}

interface Tag {
  key: string
  values: number
}

interface TagValue {
  key: string
  value: string
  series: number
}

interface Answer {
  series: number
  limits: { series: number | null; values_per_tag: number | null }
  measurements: Measurement[]
  /** Only of a chosen measurement. */
  tags?: Tag[]
  top_values?: TagValue[]
}

interface Parameters {
  db?: string
  measurement?: string
}

export function Cardinality({ parameters }: { parameters: Parameters }) {
  const { database: db, databases } = useDatabase(parameters.db)
  const { measurement } = parameters
  const { value, error, isLoading } = useCurrent(JSON.stringify([db, measurement]), async (signal) =>
    db ? json<Answer>('api/v1/cardinality', { parameters: { db, measurement, top: '50' }, signal }) : undefined,
  )
  if (!db && databases.length === 0)
    return (
      <Page title="Cardinality">
        <FirstPoints />
      </Page>
    )
  const tools = <DatabaseSelect database={db} all={databases} onChange={(db) => go('cardinality', { db })} />
  return (
    <Page title="Cardinality" tools={tools}>
      <Problem error={error} />
      {isLoading && <Loading />}
      {value && <Total {...value} />}
      {value && (
        <div class="columns even">
          <Measurements {...value} db={db} chosen={measurement} />
          {measurement && <Tags {...value} db={db} measurement={measurement} />}
        </div>
      )}
    </Page>
  )
}

/** All series, beside the number at which points of new ones are refused. */
function Total({ series, limits }: Answer) {
  const isClose = limits.series !== null && series > 0.8 * limits.series
  return (
    <p class={isClose ? 'verdict doubtful' : 'lead'}>
      <strong>{counted(series, 'series', 'series')}</strong>
      {limits.series !== null && `, with a limit of ${count(limits.series)}`}
      {limits.values_per_tag !== null &&
        `. The limit for each tag of a measurement is ${count(limits.values_per_tag)} values`}
      .
    </p>
  )
}

/** A number of series or values, and its bar beside it. */
function parts<T>(name: string, value: (item: T) => number, of: number): Column<T>[] {
  return [
    { name, kind: 'number', cell: (item) => count(value(item)) },
    { name: '', kind: 'bar', cell: (item) => <Share part={value(item)} of={of} /> },
  ]
}

function Measurements({ series: all, measurements, db, chosen }: Answer & { db: string; chosen?: string }) {
  const unlisted = measurements.reduce((rest, { series }) => rest - series, all)
  const name: Column<Measurement> = {
    name: 'Measurement',
    cell: ({ name }) => <a href={link('cardinality', { db, measurement: name })}>{name}</a>,
  }
  return (
    <section>
      <h2>Series by measurement</h2>
      {measurements.length ? (
        <Rows
          label="Series by measurement"
          items={measurements}
          id={({ name }) => name}
          isCurrent={({ name }) => name === chosen}
          columns={[name, ...parts<Measurement>('Series', ({ series }) => series, all)]}
        />
      ) : (
        <p class="empty">This database has no series.</p>
      )}
      {unlisted > 0 && (
        <p class="note below">
          Smaller measurements, with {counted(unlisted, 'series', 'series')} in total, are not listed.
        </p>
      )}
      {!chosen && measurements.length > 0 && (
        <p class="note below">Select a measurement to see the cardinality of its tags.</p>
      )}
    </section>
  )
}

function Tags({ tags = [], top_values: top = [], db, measurement }: Answer & { db: string; measurement: string }) {
  const most = Math.max(...tags.map(({ values }) => values))
  const value: Column<TagValue> = {
    name: 'Tag value',
    cell: ({ key, value }) => (
      <>
        <span class="faint">{key} = </span>
        {value}
      </>
    ),
  }
  if (!tags.length)
    return (
      <section>
        <h2>{measurement}</h2>
        <p class="empty">No tags were found for this measurement.</p>
      </section>
    )
  return (
    <section>
      <h2>
        Tags of <a href={link('query', { db, measurement })}>{measurement}</a>
      </h2>
      <Rows
        label="Tags"
        items={tags}
        id={({ key }) => key}
        columns={[
          { name: 'Tag key', cell: ({ key }) => key },
          ...parts<Tag>('Distinct values', ({ values }) => values, most),
        ]}
      />
      <h2>Tag values with most series</h2>
      <Rows
        label="Tag values with most series"
        items={top}
        id={({ key, value }) => JSON.stringify([key, value])}
        columns={[value, ...parts<TagValue>('Series', ({ series }) => series, top[0]?.series ?? 0)]}
      />
    </section>
  )
}
