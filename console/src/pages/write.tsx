import type { JSX } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { useDraft } from '../drafts'
import { measurementName } from '../import/point'
import type { Preview } from '../import/preview'
import { NO_SETTINGS, type Settings } from '../import/settings'
import { identifier } from '../influxql/quote'
import { askToChange } from '../parts/change'
import { ImportPreview } from '../parts/import'
import { type Attempt, ImportOutcome } from '../parts/import-report'
import { SourcePicker } from '../parts/import-source'
import { Page } from '../parts/page'
import { DatabaseSelect, PolicySelect, useDatabase } from '../parts/target'
import { go, route } from '../route'
import { useAccess } from '../server/access'
import { type Destination, importFile, type Source } from '../server/import'

export function Write({ parameters }: { parameters: { db?: string; rp?: string } }): JSX.Element {
  const access = useAccess()
  const { database: preferred, databases } = useDatabase(parameters.db, 'write')
  const [wantsNewDatabase, setWantsNewDatabase] = useDraft('write.wantsNewDatabase', false)
  const writable = databases.filter((name) => name !== '_internal')
  const db = preferred && preferred !== '_internal' && access.canWrite(preferred) ? preferred : (writable[0] ?? '')
  const rp = (db === parameters.db && parameters.rp) || ''
  const isNew = access.isAdmin && (wantsNewDatabase || !db)
  const onCreated = (name: string): void => {
    setWantsNewDatabase(false)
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
      {db || isNew ? (
        <Importer destination={isNew ? undefined : { db, rp }} existing={databases} onCreated={onCreated} />
      ) : (
        <p class="empty">You may not write to any database. An admin can grant you that privilege.</p>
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

function Importer({ destination, existing, onCreated }: ImporterProps): JSX.Element {
  const { isAdmin } = useAccess()
  const [source, setSource] = useDraft<Source | undefined>('write.source', undefined)
  const [settings, setSettings] = useDraft('write.settings', NO_SETTINGS)
  const [attempt, setAttempt] = useDraft<Attempt | undefined>('write.attempt', undefined)
  const isWriting = attempt !== undefined && !attempt.report && !attempt.error
  const outcome = useRef<HTMLDivElement>(null)
  useEffect(() => {
    if (attempt) outcome.current?.scrollIntoView({ block: 'nearest' })
  }, [attempt])
  // An outcome is only shown beside what it was written from. A running write stays visible until it ends.
  const forgetOutcome = (): void => setAttempt(isWriting ? attempt : undefined)
  const changeSource = (next: Source | undefined): void => {
    if (next?.fileName || source?.fileName) setSettings(NO_SETTINGS)
    forgetOutcome()
    setSource(next)
  }
  const changeSettings = (next: Settings): void => {
    forgetOutcome()
    setSettings(next)
  }
  const write = async (from: Source, { parameters, report }: Preview, target: Destination): Promise<void> => {
    const started = {
      ...target,
      sourceId: from.id,
      measurement: measurementName(report?.points[0] ?? ''),
      knownWarnings: report?.warnings ?? [],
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
          database={isAdmin ? undefined : destination?.db}
          settings={settings}
          onChange={changeSettings}
          footer={(preview) => (
            <WriteForm
              destination={destination}
              existing={existing}
              onCreated={onCreated}
              onWrite={preview && !isWriting ? (target) => write(source, preview, target) : undefined}
            />
          )}
        />
      )}
      {!source && !destination && <p class="note below">After the preview, you name the new database.</p>}
      <div ref={outcome}>
        {attempt && <ImportOutcome attempt={attempt} isOfEarlierSource={attempt.sourceId !== source?.id} />}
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
    if (!(await askToChange('Create database and write', `CREATE DATABASE ${identifier(name)}`, { database: name })))
      return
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
        {destination ? `Write to ${destination.db}` : 'Create database and write'}
      </button>
      {isTaken && <span role="alert">This database already exists.</span>}
    </form>
  )
}
