import type { ComponentChildren } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { BarChart } from '../chart/bar-chart'
import { Charts } from '../chart/charts'
import type { TimeAxis } from '../chart/plot'
import { StateChart } from '../chart/state-chart'
import { type Geometry, suggestedGeometry } from '../chart/suggestion'
import { count, counted, duration } from '../format'
import { statementTexts } from '../influxql/statements'
import { barsOf } from '../result/bars'
import { chartOf } from '../result/lines'
import { type Progress, type Result, ROWS_MAX, type Run } from '../result/run'
import { evidentStates } from '../result/states'
import { download, FORMATS } from '../server/download'
import { useShared } from '../shared'
import { Grid } from './grid'
import { Problem } from './problem'

interface ResultsProps {
  run: Run
  axis: TimeAxis
  /** Shown after the outcome, such as the time of the latest refresh. */
  remark?: string
  /** Shown before the downloads. */
  actions?: ComponentChildren
}

/** What has become of a run, in words. */
function outcome({ state, results, rows, isCut }: Progress, isChange: boolean): string {
  if (state === 'failed' || results.some((result) => result.error)) return 'Failed'
  if (isCut) return `The first ${count(ROWS_MAX)} rows (download to get all)`
  const found = counted(rows, 'row')
  if (state === 'running') return rows ? `${found} so far` : 'Running'
  if (state === 'stopped') return rows ? `Stopped after ${found}` : 'Stopped'
  return rows ? found : isChange ? 'Done' : 'No rows'
}

export function Results({ run, axis, remark, actions }: ResultsProps) {
  const progress = useShared(run.progress)
  const { state, results, error } = progress
  const changes = run.isConfirmed
  const asked = useMemo(() => statementTexts(run.text), [run])
  const { language = 'influxql' } = run.target
  const geometries = useMemo(
    () => (language === 'influxql' ? asked : [run.text]).map((text) => suggestedGeometry(text, language)),
    [run],
  )
  return (
    <section aria-label="Results" aria-busy={state === 'running'}>
      <div class="tools summary">
        <span role="status">
          {outcome(progress, changes)}, {duration(progress.tookMs)}
        </span>
        {remark && <span class="faint">{remark}</span>}
        {state === 'running' && (
          <button type="button" onClick={() => run.stop()}>
            Stop
          </button>
        )}
        {state !== 'running' && !changes && progress.rows > 0 && <Downloads run={run}>{actions}</Downloads>}
      </div>
      <Problem error={error} />
      {results.map((result, at) => (
        <Answer
          key={at}
          result={result}
          statement={results.length > 1 ? (result.name ?? asked[at]) : undefined}
          isWhole={state !== 'running'}
          hasAllRows={state === 'done' && !progress.isCut && !result.error}
          axis={axis}
          geometry={geometries[at]}
        />
      ))}
    </section>
  )
}

function Downloads({ run, children }: { run: Run; children: ComponentChildren }) {
  const [error, setError] = useState<Error>()
  const [isLoading, setLoading] = useState(false)
  const save = async (format: keyof typeof FORMATS, isRaw = false) => {
    setLoading(true)
    setError(undefined)
    await download(run.text, run.target, format, isRaw).catch(setError)
    setLoading(false)
  }
  return (
    <div class="tools actions">
      {error && (
        <span class="bad" role="alert">
          {error.message}
        </span>
      )}
      {children}
      <button type="button" disabled={isLoading} onClick={() => save('csv')}>
        Download CSV
      </button>
      <button
        type="button"
        disabled={isLoading}
        title="A spreadsheet may run formulas in it"
        onClick={() => save('csv', true)}
      >
        Raw CSV
      </button>
      {run.target.language !== 'flux' && (
        <button type="button" disabled={isLoading} onClick={() => save('json')}>
          JSON
        </button>
      )}
    </div>
  )
}

interface AnswerProps {
  result: Result
  /** The statement that it answers, if there are several. */
  statement?: string
  isWhole: boolean
  /** False if the run was cut, stopped or has failed. */
  hasAllRows: boolean
  axis: TimeAxis
  geometry?: Geometry
}

function Answer({ result: { table, messages, error }, statement, isWhole, hasAllRows, axis, geometry }: AnswerProps) {
  const lines = useMemo(() => (isWhole ? chartOf(table, axis.span !== undefined) : undefined), [table, isWhole])
  // A statement that groups by `$interval` asks for a time axis, even if only one interval has points.
  const bars = useMemo(() => (isWhole && !axis.span ? barsOf(table, lines !== undefined) : undefined), [table, isWhole])
  const states = useMemo(() => (isWhole ? evidentStates([table]) : undefined), [table, isWhole])
  return (
    <>
      {statement && (
        <h2 class="statement-title">
          <code>{statement}</code>
        </h2>
      )}
      <Problem error={error ? new Error(error) : undefined} />
      {messages.map((message) => (
        <p key={message} class="note">
          {message}
        </p>
      ))}
      {bars ? (
        <BarChart bars={bars} />
      ) : (
        lines && (
          <Charts
            lines={lines}
            axis={axis}
            hasAllRows={hasAllRows}
            isStepped={geometry === 'step'}
            hasBars={geometry === 'bar'}
          />
        )
      )}
      {states && <StateChart states={states} span={axis.span} knownUntil={hasAllRows ? axis.knownUntil : undefined} />}
      {table.size > 0 ? (
        <Grid table={table} size={table.size} label={`Rows of ${statement ?? 'the result'}`} />
      ) : (
        statement && isWhole && !error && <p class="faint">No rows</p>
      )}
    </>
  )
}
