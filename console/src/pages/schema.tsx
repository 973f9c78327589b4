import { useState } from 'preact/hooks'
import { count, duration } from '../format'
import { identifier, literal, source } from '../influxql/quote'
import { typingRests, useLast, useLoaded } from '../loaded'
import { askToChange } from '../parts/change'
import { FirstPoints } from '../parts/first-points'
import { List } from '../parts/list'
import { latestPoints } from '../parts/overview'
import { Page } from '../parts/page'
import { Problem } from '../parts/problem'
import { DatabaseSelect, useDatabase } from '../parts/target'
import { go, link } from '../route'
import { fields, measurements, NAMES_MAX, policies, tags, tagValues } from '../server/schema'

interface Parameters {
  db?: string
  measurement?: string
}

export function Schema({ parameters }: { parameters: Parameters }) {
  const { database, databases } = useDatabase(parameters.db)
  const { measurement } = parameters
  const drop = async () => {
    if (await askToChange('Drop database', `DROP DATABASE ${identifier(database)}`)) {
      databases.again()
      go('schema')
    }
  }
  const tools = (
    <>
      {database && (
        <DatabaseSelect database={database} all={databases.value ?? []} onChange={(db) => go('schema', { db })} />
      )}
      <a class="button" href={link('query', { q: 'CREATE DATABASE "name"' })}>
        New database…
      </a>
      {database && (
        <>
          <a class="button" href={link('query', { q: `ALTER DATABASE ${identifier(database)} RENAME TO "name"` })}>
            Rename database…
          </a>
          <button type="button" onClick={drop}>
            Drop database…
          </button>
        </>
      )}
    </>
  )
  return (
    <Page title="Schema" tools={tools}>
      <Problem error={databases.error} />
      {databases.value?.length === 0 && <FirstPoints />}
      {database && (
        <div class="columns">
          <Measurements key={database} database={database} chosen={measurement} />
          {measurement ? (
            <Measurement key={JSON.stringify([database, measurement])} database={database} name={measurement} />
          ) : (
            <Policies database={database} />
          )}
        </div>
      )}
    </Page>
  )
}

function Measurements({ database, chosen }: { database: string; chosen?: string }) {
  const [part, setPart] = useState('')
  const { value = [], error } = useLast(
    useLoaded(part, async (signal) => {
      if (part) await typingRests()
      return measurements(database, part, signal)
    }),
  )
  return (
    <nav class="measurements" aria-label="Measurements">
      <p class="policies">
        <a href={link('schema', { db: database })} aria-current={chosen ? undefined : 'true'}>
          Retention policies
        </a>
      </p>
      <input
        type="search"
        placeholder="Find measurements"
        aria-label="Find measurements"
        value={part}
        onInput={(event) => setPart(event.currentTarget.value)}
      />
      <Problem error={error} />
      <ul>
        {value.map((name) => (
          <li key={name}>
            <a
              href={link('schema', { db: database, measurement: name })}
              aria-current={name === chosen ? 'true' : undefined}
            >
              {name}
            </a>
          </li>
        ))}
      </ul>
      {value.length === NAMES_MAX && <p class="note">The first {count(NAMES_MAX)}. Type to find others.</p>}
    </nav>
  )
}

function Policies({ database }: { database: string }) {
  const loaded = useLoaded(`policies of ${database}`, (signal) => policies(database, signal))
  return (
    <section>
      <h2>Retention policies</h2>
      <List
        label="Retention policies"
        loaded={loaded}
        id={({ name }) => name}
        empty="None: points have no place to go."
        columns={[
          {
            name: 'Name',
            cell: ({ name, isDefault }) => (
              <>
                {name}
                {isDefault && <small>default</small>}
              </>
            ),
          },
          { name: 'Keeps points', cell: ({ keepsMs }) => (keepsMs ? duration(keepsMs) : 'for ever') },
        ]}
      />
    </section>
  )
}

function Measurement({ database, name }: { database: string; name: string }) {
  const place = source(name)
  const loadedFields = useLoaded(`fields of ${name}`, (signal) => fields(database, place, signal))
  const loadedTags = useLoaded(`tags of ${name}`, (signal) => tags(database, place, signal))
  const drop = async () => {
    if (await askToChange('Drop measurement', `DROP MEASUREMENT ${identifier(name)}`, { database }))
      go('schema', { db: database })
  }
  const alter = (change: string) => `ALTER MEASUREMENT ${identifier(name)} ${change}`
  const draft = (change: string) => link('query', { db: database, q: alter(change) })
  const dropField = async (field: string) => {
    const statement = alter(`DROP FIELD ${identifier(field)}`)
    if (await askToChange('Drop field', statement, { database })) loadedFields.again()
  }
  return (
    <section>
      <header>
        <h2>{name}</h2>
        <div class="tools">
          <a class="button" href={link('query', { db: database, q: latestPoints(name) })}>
            Latest points
          </a>
          <a class="button" href={draft('RENAME TO "name"')}>
            Rename measurement…
          </a>
          <button type="button" onClick={drop}>
            Drop measurement…
          </button>
        </div>
      </header>
      <h3>Tags</h3>
      <List
        label="Tags"
        loaded={loadedTags}
        id={(tag) => tag}
        empty="No tags."
        columns={[
          { name: 'Key', cell: (tag) => tag },
          { name: 'Values', kind: 'long', cell: (tag) => <Values database={database} measurement={name} tag={tag} /> },
        ]}
      />
      <h3>Fields</h3>
      <Problem error={loadedFields.error} />
      <ul class="fields">
        {loadedFields.value?.map(({ name, type }) => (
          <li key={`${name} ${type}`}>
            {name}{' '}
            <a href={draft(`ALTER FIELD ${identifier(name)} TYPE ${type}`)} title={`Change the type of ${name}`}>
              {type}
            </a>
            <button type="button" aria-label={`Drop field ${name}`} onClick={() => dropField(name)}>
              Drop…
            </button>
          </li>
        ))}
      </ul>
    </section>
  )
}

const VALUES_SHOWN = 12

/** The first values of a tag, each a link to its points. */
function Values({ database, measurement, tag }: { database: string; measurement: string; tag: string }) {
  const place = source(measurement)
  const { value = [] } = useLoaded(`${measurement} ${tag}`, (signal) => tagValues(database, place, tag, '', signal))
  const points = (value: string) =>
    `SELECT * FROM ${place} WHERE $time AND ${identifier(tag)} = ${literal(value)} ORDER BY time DESC LIMIT 1000`
  return (
    <span class="names">
      {value.slice(0, VALUES_SHOWN).map((value) => (
        <a key={value} href={link('query', { db: database, q: points(value) })}>
          {value}
        </a>
      ))}
      {value.length > VALUES_SHOWN && <a href={link('cardinality', { db: database, measurement })}>…</a>}
    </span>
  )
}
