import { Fragment, type JSX } from 'preact'
import { useRef } from 'preact/hooks'
import { measurementName, utcTime } from '../import/point'
import { loadPreview, type Preview } from '../import/preview'
import type { Question } from '../import/questions'
import type { Settings } from '../import/settings'
import { typingRests, useLast, useLoaded } from '../loaded'
import type { Destination, Source, Table } from '../server/import'
import { RoleClashes } from './import-clashes'
import { AdvancedOptions, Advice, MainOptions } from './import-options'
import { RejectedLines } from './import-report'
import { ImportTable } from './import-table'
import { Loading } from './list'
import { Problem } from './problem'

interface SettingsProps {
  settings: Settings
  onChange(settings: Settings): void
}

interface Props extends SettingsProps {
  source: Source
  /** Undefined for a new database. */
  destination: Destination | undefined
  /** Renders what follows the preview. `preview` is undefined unless it is current, has points to write and leaves no question open. */
  footer(preview: Preview | undefined): JSX.Element
}

const INCOMPLETE_POINT = 'This is not a point yet. Write measurement,tag=value field=value, or paste CSV with a header.'

/** A typed point looks like a header until it has a `=`. */
const isIncompletePoint = (source: Source, preview: Preview | undefined): boolean =>
  !source.fileName && preview?.table?.rows.length === 0

/** Shows how the node reads a source, and lets the user change that. */
export function ImportPreview({ source, destination, footer, ...props }: Props): JSX.Element {
  const { settings } = props
  const key = JSON.stringify([source.id, destination, settings.options, [...settings.roles], [...settings.types]])
  const loaded = useLoaded(key, async (signal) => {
    if (document.activeElement?.matches('input:not([type=file]), textarea')) await typingRests()
    return loadPreview(source, settings, destination, signal)
  })
  const { value: preview, error, isLoading } = useLast(loaded)
  // An invalid option gives no table. The controls must stay, so that it can be corrected.
  const lastTable = useRef<Table | undefined>(undefined)
  const isIncomplete = isIncompletePoint(source, preview)
  if (!isIncomplete && (preview?.report || preview?.table)) lastTable.current = preview.table
  const isCsv = Boolean(lastTable.current) || (Boolean(source.fileName) && preview?.problem !== undefined)
  const table = isIncomplete ? undefined : preview?.table
  if (!preview && !error) return <Loading />
  return (
    <section class="import" aria-busy={isLoading}>
      {(lastTable.current || !isCsv) && <MainOptions {...props} table={lastTable.current} />}
      {table && <ImportTable {...props} table={table} />}
      <Problem error={error} />
      {error && (
        <button type="button" onClick={loaded.again}>
          Try again
        </button>
      )}
      {preview?.problem && (
        <p class="problem advice" role="alert">
          <Advice {...props} message={isIncomplete ? INCOMPLETE_POINT : problemText(preview.problem, table)} />
        </p>
      )}
      {preview?.report && <Questions {...props} questions={preview.questions} />}
      {table && destination && !preview?.problem && <RoleClashes {...props} destination={destination} table={table} />}
      {preview && <FirstPoints {...props} preview={preview} />}
      <AdvancedOptions {...props} isCsv={isCsv} />
      {footer(!isLoading && preview?.report?.points.length && !preview.questions.length ? preview : undefined)}
    </section>
  )
}

const capitalize = (text: string): string => text.replace(/^[a-z]/, (letter) => letter.toUpperCase())

function problemText(problem: string, table: Table | undefined): string {
  const lacksTime = table?.rows.length && !table.columns.some(({ role }) => role === 'time')
  // Other problems, such as the encoding, have to be solved first.
  if (lacksTime && /^use --time |that column is the time$/.test(problem))
    return 'Every point needs a time. Give --time to the column that holds it.'
  return capitalize(problem)
}

function Questions({ questions, settings, onChange }: SettingsProps & { questions: Question[] }): JSX.Element {
  return (
    <>
      {questions.map(({ text, answers }) => (
        <p key={text} class="problem advice" role="alert">
          {text}
          {answers.map(({ label, apply }) => (
            <Fragment key={label}>
              {' '}
              <button type="button" onClick={() => onChange(apply(settings))}>
                {label}
              </button>
            </Fragment>
          ))}
        </p>
      ))}
    </>
  )
}

function FirstPoints({ preview, ...props }: SettingsProps & { preview: Preview }): JSX.Element | null {
  const { report, table, parameters } = preview
  if (!report) return null
  const [first] = report.points
  // The node converts the times of a CSV file to nanoseconds.
  const time = first && utcTime(first, table ? 'ns' : parameters.precision)
  return (
    <>
      {report.warnings.map((warning) => (
        <p key={warning} class="verdict advice import-warning">
          <Advice {...props} message={capitalize(warning)} />
        </p>
      ))}
      <RejectedLines label="Invalid lines" reasons={report.reasons} />
      {first ? (
        <>
          <p>
            The first point goes to <strong>{measurementName(first)}</strong> at {time ?? 'the time of writing'}.
            {table && !table.lacks_zone && ` Times without a zone are read as ${table.timezone}.`}
          </p>
          <details open={!table}>
            <summary>First points as line protocol</summary>
            {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the text. */}
            <pre class="statement" tabIndex={0}>
              {report.points.join('\n')}
            </pre>
          </details>
        </>
      ) : (
        <p class="problem" role="alert">
          There are no points to write.
        </p>
      )}
    </>
  )
}
