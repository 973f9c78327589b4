import type { JSX } from 'preact'
import { useEffect, useLayoutEffect, useRef } from 'preact/hooks'
import { describeNewDatabase } from '../admin/schema-plans'
import { draftOf, useDraft } from '../drafts'
import { describeDestination, isSameDestination } from '../import/destination'
import type { Preview } from '../import/preview'
import { forSheet, NO_SETTINGS, type Settings } from '../import/settings'
import { askFirst } from '../parts/change'
import { ImportPreview } from '../parts/import'
import { type Attempt, ImportOutcome } from '../parts/import-report'
import { SourcePicker } from '../parts/import-source'
import { Page } from '../parts/page'
import { DatabaseSelect, PolicySelect, useDatabase } from '../parts/target'
import { go, route } from '../route'
import { INTERNAL_DATABASE, isSystemDatabase, useAccess } from '../server/access'
import { type Destination, importFile, type Source } from '../server/import'
import { createDatabase } from '../server/new-database'

interface Props {
  parameters: { db?: string; rp?: string }
}

const takesPoints = (database: string): boolean => !isSystemDatabase(database)

/**
 * The destination in the address, or else the one of the draft, or else the database that was chosen last. `databases`
 * are the writable ones.
 */
function useDestination({
  db: linked,
  rp: linkedPolicy = '',
}: Props['parameters']): Destination & { databases: string[] } {
  const [source] = useDraft<Source | undefined>('write.source', undefined)
  const [kept, keep] = useDraft<Destination | undefined>('write.destination', undefined)
  const chosen = linked || (source && kept?.db)
  const { database: latest, databases } = useDatabase(chosen, 'write')
  const db = chosen || (takesPoints(latest) ? latest : (databases.find(takesPoints) ?? ''))
  const keptPolicy = kept?.db === db ? kept.rp : ''
  const rp = linked ? linkedPolicy : keptPolicy
  useLayoutEffect(() => keep({ db, rp }), [db, rp])
  return { db, rp, databases }
}

export function Write({ parameters }: Props): JSX.Element {
  const access = useAccess()
  const { db, rp, databases } = useDestination(parameters)
  const [wantsNewDatabase, setWantsNewDatabase] = useDraft('write.wantsNewDatabase', false)
  useLayoutEffect(() => {
    if (parameters.db) setWantsNewDatabase(false)
  }, [parameters.db])
  const writable = databases.filter(takesPoints)
  const isNew = access.isAdmin && (wantsNewDatabase || !db)
  const [, keep] = useDraft<Destination | undefined>('write.destination', undefined)
  const onCreated = (name: string): void => {
    setWantsNewDatabase(false)
    keep({ db: name, rp: '' })
    if (route.value.page === 'write') go('write', { db: name })
  }
  const tools = (
    <>
      {!isNew && <DatabaseSelect database={db} all={writable} onChange={(name) => go('write', { db: name })} />}
      {!isNew && access.canRead(db) && (
        <PolicySelect database={db} policy={rp} onChange={(name) => go('write', { db, rp: name })} />
      )}
      {access.isAdmin && db && (
        <button type="button" onClick={() => setWantsNewDatabase(!isNew)}>
          {isNew ? 'Use an existing database' : 'New database'}
        </button>
      )}
    </>
  )
  return (
    <Page title="Write" tools={tools}>
      {isNew || (db && db !== INTERNAL_DATABASE && access.canWrite(db)) ? (
        <Importer destination={isNew ? undefined : { db, rp }} existing={databases} onCreated={onCreated} />
      ) : (
        <p class="problem" role="alert">
          {db
            ? `You may not write to ${db}. Choose another database.`
            : 'You may not write to any database. An admin can grant you that privilege.'}
        </p>
      )}
    </Page>
  )
}

interface ImporterProps {
  /** Undefined if the user names a new database. */
  destination: Destination | undefined
  existing: string[]
  onCreated(database: string): void
}

const isRunning = ({ report, error }: Attempt): boolean => !report && !error

/** Points without a timestamp would be stored twice, so the same ones are written again only after a change. */
const blocksWrite = (attempt: Attempt | undefined, source: Source): boolean =>
  attempt !== undefined && (isRunning(attempt) || (attempt.sourceId === source.id && Boolean(attempt.report?.written)))

function Importer({ destination, existing, onCreated }: ImporterProps): JSX.Element {
  const [source, setSource] = useDraft<Source | undefined>('write.source', undefined)
  const [settings, setSettings] = useDraft('write.settings', NO_SETTINGS)
  const [attempt, setAttempt] = useDraft<Attempt | undefined>('write.attempt', undefined)
  const isWriting = attempt !== undefined && isRunning(attempt)
  const outcome = useRef<HTMLDivElement>(null)
  useEffect(() => {
    if (attempt) outcome.current?.scrollIntoView({ block: 'nearest' })
  }, [attempt])
  // An outcome is only shown beside what it was written from. A running write stays visible until it ends.
  const forgetOutcome = (): void => setAttempt(isWriting ? attempt : undefined)
  useLayoutEffect(() => {
    if (attempt && !isSameDestination(attempt, destination)) forgetOutcome()
  }, [destination?.db, destination?.rp])
  const changeSource = (next: Source | undefined): void => {
    if (next?.fileName || source?.fileName) setSettings(NO_SETTINGS)
    forgetOutcome()
    setSource(next)
  }
  const changeSettings = (next: Settings): void => {
    forgetOutcome()
    setSettings(next)
  }
  const write = async (from: Source, { parameters, report, table }: Preview, target: Destination): Promise<void> => {
    // The second click of a double click may come before the button is disabled.
    if (blocksWrite(draftOf<Attempt>('write.attempt').value, from)) return
    const started = {
      ...target,
      sourceId: from.id,
      knownWarnings: report?.warnings ?? [],
      sheets: table?.sheets ?? [],
    }
    setAttempt(started)
    try {
      setAttempt({ ...started, report: await importFile(from, parameters, target) })
    } catch (error) {
      setAttempt({ ...started, error: error as Error })
    }
  }
  return (
    <>
      <SourcePicker source={source} onChange={changeSource} />
      {source && (
        <ImportPreview
          key={source.fileName && source.id}
          source={source}
          destination={destination}
          settings={settings}
          onChange={changeSettings}
          footer={(preview) => (
            <WriteForm
              destination={destination}
              existing={existing}
              onCreated={onCreated}
              onWrite={
                preview && !blocksWrite(attempt, source) ? (target) => write(source, preview, target) : undefined
              }
            />
          )}
        />
      )}
      {!source && !destination && <p class="note below">After the preview, you name the new database.</p>}
      <div ref={outcome}>
        {attempt && (
          <ImportOutcome
            attempt={attempt}
            isOfEarlierSource={attempt.sourceId !== source?.id}
            onSheet={(sheet) => changeSettings(forSheet(settings, sheet))}
          />
        )}
      </div>
    </>
  )
}

interface FormProps extends ImporterProps {
  /** Undefined while nothing can be written. */
  onWrite: ((destination: Destination) => Promise<void>) | undefined
}

function WriteForm({ destination, existing, onCreated, onWrite }: FormProps): JSX.Element {
  const [typedName, setTypedName] = useDraft('write.databaseName', '')
  const name = typedName.trim()
  const isTaken = !destination && existing.includes(name)
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault()
    if (!onWrite) return
    if (destination) return onWrite(destination)
    const create = (): Promise<void> => createDatabase(name, 0)
    if (!(await askFirst('Create database and write', describeNewDatabase(name, 0), create))) return
    setTypedName('')
    onCreated(name)
    await onWrite({ db: name, rp: '' })
  }
  return (
    <form class="tools import-write" onSubmit={submit}>
      {!destination && (
        <label class="choose">
          New database
          <input
            required
            pattern=".*\S.*"
            value={typedName}
            placeholder="Name"
            spellcheck={false}
            autocapitalize="off"
            onInput={(event) => setTypedName(event.currentTarget.value)}
          />
        </label>
      )}
      <button type="submit" class="primary" disabled={!onWrite || isTaken}>
        {destination ? `Write to ${describeDestination(destination)}` : 'Create database and write'}
      </button>
      {isTaken && <span role="alert">This database already exists.</span>}
    </form>
  )
}
