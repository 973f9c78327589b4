import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { Plan } from '../admin/plan'
import { identifier, literal, source } from '../influxql/quote'
import { useLoaded } from '../loaded'
import { go, link } from '../route'
import { useAccess } from '../server/access'
import { policiesWith } from '../server/policies'
import { fields, tags, tagValues } from '../server/schema'
import { List, Loading } from './list'
import { Problem } from './problem'
import { RenameDialog } from './rename-dialog'
import { StatementDialog } from './statement-form'

const MAX_TAG_VALUES = 12

/** The parameters of a link to a measurement in one policy. */
type Address = { db: string; rp: string; measurement: string }

const alter = (measurement: string, change: string): string => `ALTER MEASUREMENT ${identifier(measurement)} ${change}`

const planDrop = (statement: string, subject: string): Plan => ({
  statement,
  warnings: [`This permanently deletes ${subject} in all retention policies of the database.`],
  isDestructive: true,
})

function useMayAlter(database: string): boolean {
  const { canRead, canWrite } = useAccess()
  return canRead(database) && canWrite(database)
}

/** The first values of a tag, each a link to its latest points. */
function TagValues({ db, rp, measurement, tag }: Address & { tag: string }): JSX.Element {
  const from = source(measurement, rp)
  const { value: values = [], error } = useLoaded(tag, (signal) => tagValues(db, from, tag, '', signal))
  const select = (value: string): string =>
    `SELECT * FROM ${from} WHERE ${identifier(tag)} = ${literal(value)} ORDER BY time DESC LIMIT 1000`
  const showAll = `SHOW TAG VALUES FROM ${from} WITH KEY = ${identifier(tag)}`
  if (error) return <Problem error={error} />
  return (
    <span class="names">
      {values.slice(0, MAX_TAG_VALUES).map((value) => (
        <a key={value} href={link('query', { db, q: select(value) })}>
          {value}
        </a>
      ))}
      {values.length > MAX_TAG_VALUES && <a href={link('query', { db, q: showAll })}>All values…</a>}
    </span>
  )
}

function Tags(address: Address): JSX.Element {
  const loaded = useLoaded('tags', (signal) => tags(address.db, source(address.measurement, address.rp), signal))
  return (
    <List
      label="Tags"
      loaded={loaded}
      id={(tag) => tag}
      empty="No tags."
      columns={[
        { name: 'Key', cell: (tag) => tag },
        { name: 'Values', kind: 'long', cell: (tag) => <TagValues {...address} tag={tag} /> },
      ]}
    />
  )
}

function Fields({ db, rp, measurement }: Address): JSX.Element {
  const mayAlter = useMayAlter(db)
  const loaded = useLoaded('fields', (signal) => fields(db, source(measurement, rp), signal))
  const [fieldToDrop, setFieldToDrop] = useState<string>()
  const changeType = (name: string, type: string): string =>
    link('query', { db, q: alter(measurement, `ALTER FIELD ${identifier(name)} TYPE ${type}`) })
  return (
    <>
      <Problem error={loaded.error} />
      {loaded.value?.length === 0 && <p class="empty">No fields.</p>}
      <ul class="fields" aria-label="Fields">
        {loaded.value?.map(({ name, type }) => (
          <li key={`${name} ${type}`}>
            {name}{' '}
            {mayAlter ? (
              <>
                <a href={changeType(name, type)} title={`Change the type of ${name}`}>
                  {type}
                </a>
                <button type="button" aria-label={`Drop field ${name}`} onClick={() => setFieldToDrop(name)}>
                  Drop…
                </button>
              </>
            ) : (
              <span class="faint">{type}</span>
            )}
          </li>
        ))}
      </ul>
      {fieldToDrop !== undefined && (
        <StatementDialog
          title="Drop field?"
          action="Drop field"
          database={db}
          plan={planDrop(alter(measurement, `DROP FIELD ${identifier(fieldToDrop)}`), "the field's values")}
          onDone={loaded.again}
          onClose={() => setFieldToDrop(undefined)}
        />
      )}
    </>
  )
}

function Tools({ address, onChanged }: { address: Address; onChanged(): void }): JSX.Element {
  const { db, measurement } = address
  const { isAdmin } = useAccess()
  const mayAlter = useMayAlter(db)
  const [isDropping, setDropping] = useState(false)
  const [isRenaming, setRenaming] = useState(false)
  const finish = (): void => {
    onChanged()
    go('schema', { db })
  }
  return (
    <div class="tools">
      <a class="button" href={link('query', address)}>
        Explore
      </a>
      {mayAlter && (
        <button type="button" onClick={() => setRenaming(true)}>
          Rename measurement…
        </button>
      )}
      {isAdmin && (
        <button type="button" onClick={() => setDropping(true)}>
          Drop measurement…
        </button>
      )}
      {isRenaming && (
        <RenameDialog
          kind="measurement"
          database={address.db}
          oldName={address.measurement}
          onRenamed={(measurement) => {
            onChanged()
            go('schema', { ...address, measurement })
          }}
          onClose={() => setRenaming(false)}
        />
      )}
      {isDropping && (
        <StatementDialog
          title="Drop measurement?"
          action="Drop measurement"
          database={db}
          plan={planDrop(`DROP MEASUREMENT ${identifier(measurement)}`, "the measurement's points")}
          onDone={finish}
          onClose={() => setDropping(false)}
        />
      )}
    </div>
  )
}

interface Props {
  database: string
  name: string
  /** If it is missing, the first policy that has the measurement is shown. */
  policy?: string
  /** Called when the measurement has been renamed or dropped. */
  onChanged(): void
}

/** The tags and fields of a measurement in one retention policy. Its props must not change. */
export function Measurement({ database: db, name, policy, onChanged }: Props): JSX.Element {
  const { value: found, error } = useLoaded('policies', (signal) => policiesWith(db, name, signal))
  const policies = found?.map((match) => match.policy.name)
  if (error) return <Problem error={error} />
  if (!policies) return <Loading />
  const rp = policies.find((candidate) => !policy || candidate === policy)
  if (!rp) {
    return (
      <p class="empty">
        {policy ? `The retention policy ${policy}` : `The database ${db}`} has no measurement {name}.
      </p>
    )
  }
  const address = { db, rp, measurement: name }
  return (
    <section>
      <header>
        <h2>
          {name}
          <small>Retention policy: {rp}</small>
        </h2>
        <Tools address={address} onChanged={onChanged} />
      </header>
      <h3>Tags</h3>
      <Tags {...address} />
      <h3>Fields</h3>
      <Fields {...address} />
    </section>
  )
}
