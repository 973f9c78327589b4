import type { JSX } from 'preact'
import { useEffect, useLayoutEffect, useMemo, useRef } from 'preact/hooks'
import { Removals } from '../correction/removals'
import { useDraft } from '../drafts'
import { errorToken } from '../explorer/error-marker'
import { LibraryButtons } from '../explorer/library-dialogs'
import { failureMessage, Outcome } from '../explorer/outcome'
import { type QuerySpec, timeRange } from '../explorer/query-spec'
import { activeSelection } from '../explorer/selection'
import { QuerySession, type QueryState } from '../explorer/session'
import { StatementEditor } from '../explorer/statement-editor'
import { RangeSelect, RefreshSelect, ZoneNotice, ZoneSelect } from '../explorer/time-controls'
import { SchemaTree } from '../explorer/tree'
import { definesTask } from '../flux/script'
import { rangeText, usesRange } from '../influxql/range'
import { explained, hasPassword } from '../influxql/statements'
import { type Language, languageOf, rememberLanguage } from '../language'
import { LanguageSelect } from '../parts/language'
import { Problem } from '../parts/problem'
import { Results } from '../parts/results'
import { DatabaseSelect, PolicySelect, useDatabase } from '../parts/target'
import type { Progress } from '../result/run'
import { link } from '../route'
import { DASHBOARDS_DATABASE, useAccess } from '../server/access'
import { Shared, useShared } from '../shared'

const NO_PROGRESS = new Shared<Progress | undefined>(undefined)

interface PartProps {
  session: QuerySession
  state: QueryState
  database: string
}

/** The statement that Explain runs, if there is one. */
function explanation(text: string, language: Language): string | undefined {
  if (language === 'influxql') return explained(text)
  if (language === 'flux') return undefined
  return /^\s*(explain\b|$)/i.test(text) ? undefined : `EXPLAIN ${text}`
}

/** The page's session. It is a draft, so a new one begins when the user signs out. */
function useQuerySession(): QuerySession {
  const [kept, keep] = useDraft<QuerySession | undefined>('query session', undefined)
  const session = useMemo(() => kept ?? new QuerySession(), [kept])
  useLayoutEffect(() => keep(session))
  useEffect(() => (): void => session.leave(), [session])
  return session
}

export function Query({ parameters }: { parameters: Record<string, string> }): JSX.Element {
  const session = useQuerySession()
  const state = useShared(session.state)
  const { draft, execution, opening } = state
  const { database, databases } = useDatabase(opening?.database ?? draft.db)
  const shownDatabase = useRef(database)
  shownDatabase.current = database
  // Loading rewrites the address, so it must not wait until the user may have gone to another one.
  useLayoutEffect(() => void session.load(parameters, shownDatabase.current), [session, parameters])
  const props = { session, state, database }
  return (
    <>
      <h1 class="hidden">Query</h1>
      <Settings {...props} databases={databases} />
      <ZoneNotice
        range={timeRange(draft)}
        linkedZone={draft.zone}
        onChange={(zone): void => void session.chooseZone(zone)}
      />
      <div class={database ? 'explorer' : 'explorer without-tree'}>
        {database && <SchemaTree {...props} />}
        <div>
          <Statements {...props} />
          {languageOf(draft) === 'flux' && <TaskOffer script={draft.q ?? ''} />}
          <Problem error={state.error} />
          <EarlierChanges {...props} />
          <Removals />
          {state.notice && <p class="note hint">{state.notice}</p>}
          {execution && (
            <Outcome session={session} execution={execution} refresh={draft.refresh} editorText={draft.q ?? ''} />
          )}
          {!execution && !draft.q && <Introduction hasDatabase={Boolean(database)} />}
        </div>
      </div>
    </>
  )
}

function EarlierChanges({ session, state }: PartProps): JSX.Element {
  return (
    <>
      {state.earlierChanges.map((change) => (
        <div key={change} class="earlier-change">
          <Results run={change} axis={{}} remark={hasPassword(change.text) ? 'An earlier change' : change.text} />
          <button type="button" onClick={(): void => session.dismiss(change)}>
            Dismiss
          </button>
        </div>
      ))}
    </>
  )
}

/** A script with `option task` looks as if Run would schedule it. */
function TaskOffer({ script }: { script: string }): JSX.Element | null {
  const { isAdmin } = useAccess()
  if (!definesTask(script)) return null
  return (
    <p class="tools hint">
      Run executes this script only once.
      {isAdmin ? (
        <a class="button" href={link('tasks', { new: 'script', q: script })}>
          Save as task…
        </a>
      ) : (
        ' An administrator can save it as a task.'
      )}
    </p>
  )
}

function Introduction({ hasDatabase }: { hasDatabase: boolean }): JSX.Element {
  return (
    <p class="faint hint">
      {hasDatabase ? (
        'Click a measurement to chart it, or type a statement.'
      ) : (
        <>
          There is no database to query. The <a href={link('overview')}>overview</a> shows what to do next.
        </>
      )}
    </p>
  )
}

function Settings({
  session,
  state: { draft },
  database,
  databases,
}: PartProps & { databases: string[] }): JSX.Element {
  const language = languageOf(draft)
  const selection = activeSelection(draft)
  const listed = databases.filter((name) => name !== DASHBOARDS_DATABASE)
  const choose = (change: QuerySpec): void => void session.choose({ db: database || undefined, ...change })
  const chooseLanguage = (chosen: Language): void => {
    rememberLanguage(chosen)
    void session.chooseLanguage(chosen)
  }
  return (
    <div class="tools settings">
      <DatabaseSelect database={database} all={listed} onChange={(db): void => void session.chooseDatabase(db)} />
      {/* A typed SQL statement or Flux script names its policy itself. */}
      {(language === 'influxql' || selection) && (
        <PolicySelect database={database} policy={draft.rp ?? ''} onChange={(rp): void => choose({ rp })} />
      )}
      <RangeSelect
        range={timeRange(draft)}
        isUsed={!draft.q || usesRange(draft.q, language)}
        onChange={(range): void => choose({ range: rangeText(range) })}
      />
      <ZoneSelect onChange={(zone): void => void session.chooseZone(zone)} />
      <RefreshSelect seconds={draft.refresh} onChange={(refresh): void => choose({ refresh })} />
      <LanguageSelect language={language} onChange={chooseLanguage} />
    </div>
  )
}

/** The error of the latest run with its place in the editor, as long as the text is the one that ran. */
function useErrorMarker({ draft, execution }: QueryState): { message: string; from: number } | undefined {
  const progress = useShared<Progress | undefined>((execution?.run.progress as typeof NO_PROGRESS) ?? NO_PROGRESS)
  const message = progress && failureMessage(progress)
  if (!message || !draft.q || execution?.spec.q !== draft.q) return undefined
  const token = errorToken(message, draft.q, execution.range, languageOf(draft))
  return token && { message, from: token.from }
}

function Statements({ session, state, database }: PartProps): JSX.Element {
  const { draft } = state
  const text = draft.q ?? ''
  const language = languageOf(draft)
  const explain = explanation(text, language)
  const run = (): void => void session.run(database)
  return (
    <div class="ask">
      <StatementEditor
        spec={draft}
        database={database}
        error={useErrorMarker(state)}
        onChange={(typed): void => session.type(typed, database)}
        onRun={run}
      />
      <div class="tools">
        <button type="button" class="primary" disabled={!text.trim()} title="Ctrl+Enter or ⌘+Enter" onClick={run}>
          Run
        </button>
        <button type="button" disabled={!explain} onClick={(): void => void session.explain(explain ?? '', database)}>
          Explain
        </button>
        <div class="tools actions">
          <LibraryButtons current={{ ...draft, db: database }} onChoose={(spec): void => void session.recall(spec)} />
        </div>
      </div>
    </div>
  )
}
