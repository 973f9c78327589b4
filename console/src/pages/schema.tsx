import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { useDraft } from '../drafts'
import { count } from '../format'
import { identifier } from '../influxql/quote'
import { typingRests, useLast, useLoaded } from '../loaded'
import { ask } from '../parts/change'
import { FirstPoints } from '../parts/first-points'
import { Measurement } from '../parts/measurement'
import { NewDatabase } from '../parts/new-database'
import { Page } from '../parts/page'
import { Policies } from '../parts/policies'
import { Problem } from '../parts/problem'
import { RenameDialog } from '../parts/rename-dialog'
import { DatabaseSelect, useDatabase } from '../parts/target'
import { go, link } from '../route'
import { useAccess } from '../server/access'
import { searchMeasurements } from '../server/policies'
import { execute } from '../server/query'
import { NAMES_MAX } from '../server/schema'

interface Parameters {
  db?: string
  rp?: string
  measurement?: string
}

export function Schema({ parameters }: { parameters: Parameters }): JSX.Element {
  const { isAdmin, canRead } = useAccess()
  const { database, databases } = useDatabase(parameters.db)
  const tools = (
    <>
      {database && <DatabaseSelect database={database} all={databases} onChange={(db) => go('schema', { db })} />}
      {isAdmin && <NewDatabase />}
      {isAdmin && database && <DatabaseTools database={database} />}
    </>
  )
  return (
    <Page title="Schema" tools={tools}>
      {!database && <FirstPoints />}
      {database && !canRead(database) && <p class="empty">This page requires the READ privilege on {database}.</p>}
      {database && canRead(database) && <DatabaseSchema key={database} {...parameters} db={database} />}
    </Page>
  )
}

function DatabaseTools({ database }: { database: string }): JSX.Element {
  const [isRenaming, setRenaming] = useState(false)
  const drop = async (): Promise<void> => {
    const statement = `DROP DATABASE ${identifier(database)}`
    const lead = `This permanently deletes the database “${database}”, with all its points and continuous queries.`
    const run = (): Promise<unknown> => execute({ text: statement, target: { database }, isConfirmed: true })

    if (await ask({ action: 'Drop database', statement, lead, run, isInfluxql: true })) go('overview')
  }
  return (
    <>
      <button type="button" onClick={() => setRenaming(true)}>
        Rename database…
      </button>
      <button type="button" onClick={drop}>
        Drop database…
      </button>
      {isRenaming && (
        <RenameDialog
          kind="database"
          database={database}
          oldName={database}
          onRenamed={(db) => go('schema', { db })}
          onClose={() => setRenaming(false)}
        />
      )}
    </>
  )
}

function DatabaseSchema({ db, rp, measurement }: Parameters & { db: string }): JSX.Element {
  const [revision, setRevision] = useState(0)
  const reload = (): void => setRevision((previous) => previous + 1)
  return (
    <div class="columns">
      <Measurements db={db} rp={rp} measurement={measurement} revision={revision} />
      {measurement ? (
        <Measurement
          key={JSON.stringify([rp, measurement])}
          database={db}
          policy={rp}
          name={measurement}
          onChanged={reload}
        />
      ) : (
        <Policies database={db} onChange={reload} />
      )}
    </div>
  )
}

/** The list is loaded again when `revision` changes. */
function Measurements({ db, rp, measurement, revision }: Parameters & { db: string; revision: number }): JSX.Element {
  const [search, setSearch] = useDraft(`measurement search of ${db}`, '')
  const { value: groups, error } = useLast(
    useLoaded(`${revision} ${search}`, async (signal) => {
      if (search) await typingRests()
      return searchMeasurements(db, search, signal)
    }),
  )
  const currentPolicy = rp ?? groups?.find(({ names }) => names.includes(measurement ?? ''))?.policy.name
  return (
    <nav class="measurements" aria-label="Measurements">
      <p class="policies">
        <a href={link('schema', { db })} aria-current={measurement ? undefined : 'true'}>
          Retention policies
        </a>
      </p>
      <input
        type="search"
        placeholder="Find measurements"
        aria-label="Find measurements"
        value={search}
        onInput={(event) => setSearch(event.currentTarget.value)}
      />
      <Problem error={error} />
      {groups?.length === 0 && <p class="note">{search ? 'No measurement matches.' : 'No measurements yet.'}</p>}
      <div class="policy-groups">
        {groups?.map(({ policy, names }) => (
          <div key={policy.name}>
            <p class="note">{policy.isDefault ? `${policy.name} (default policy)` : policy.name}</p>
            <ul aria-label={`Measurements in ${policy.name}`}>
              {names.map((name) => (
                <li key={name}>
                  <a
                    href={link('schema', { db, rp: policy.name, measurement: name })}
                    aria-current={name === measurement && policy.name === currentPolicy ? 'true' : undefined}
                  >
                    {name}
                  </a>
                </li>
              ))}
            </ul>
            {names.length === NAMES_MAX && <p class="note">The first {count(NAMES_MAX)}. Type to find others.</p>}
          </div>
        ))}
      </div>
    </nav>
  )
}
