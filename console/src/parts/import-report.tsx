import type { JSX } from 'preact'
import { count, counted } from '../format'
import { describeDestination } from '../import/destination'
import { chartParameters, summarize } from '../import/outcome'
import { link } from '../route'
import { useAccess } from '../server/access'
import { type Destination, type Report, wroteNothing } from '../server/import'
import { Rows } from './list'

/** An import that has started. It is still running if it has neither a report nor an error. */
export interface Attempt extends Destination {
  sourceId: number
  /** The warnings that the preview has already shown. */
  knownWarnings: string[]
  /** The sheet that is written, followed by the other ones of its workbook. */
  sheets: string[]
  report?: Report
  error?: Error
}

interface OutcomeProps {
  attempt: Attempt
  /** True if the user chose another file or changed the text while the write was running. */
  isOfEarlierSource: boolean
  onSheet(sheet: string): void
}

export function ImportOutcome({ attempt, isOfEarlierSource, onSheet }: OutcomeProps): JSX.Element {
  const { db, rp, knownWarnings, report, error } = attempt
  const [sheet, nextSheet] = attempt.sheets
  const access = useAccess()
  const destination = describeDestination(attempt)
  if (error)
    return (
      <div class="problem" role="alert">
        <p>
          The write to {destination} failed: {error.message}
        </p>
        <p>{wroteNothing(error) ? 'Nothing was written.' : 'Some points may have been written before it stopped.'}</p>
      </div>
    )
  if (!report) return <p role="status">Writing to {destination}…</p>
  const { level, text } = summarize(report)
  return (
    <div role={level === 'good' ? 'status' : 'alert'}>
      <p class={`verdict ${level}`}>
        {isOfEarlierSource && 'The previous write: '}
        {sheet && `Sheet ${sheet}: `}
        {text} Destination: {destination}.{' '}
        {report.written > 0 && access.canRead(db) && (
          <a href={link('query', { db, rp, ...chartParameters(report) })}>Show chart</a>
        )}
      </p>
      {nextSheet && !isOfEarlierSource && (
        <button type="button" onClick={() => onSheet(nextSheet)}>
          Go on with the sheet {nextSheet}
        </button>
      )}
      {Boolean(report.overlap?.conflicts) && (
        <p class="verdict import-warning">
          Lines with the same measurement, tags and timestamp are one point, and the last value of a field wins. Lines
          without a timestamp all get the same time. Give them different timestamps or tags.
        </p>
      )}
      {report.warnings
        .filter((warning) => !knownWarnings.includes(warning))
        .map((warning) => (
          <p key={warning} class="verdict import-warning">
            {warning}
          </p>
        ))}
      <RejectedLines label="Rejected lines" reasons={report.reasons} />
    </div>
  )
}

export function RejectedLines({ label, reasons }: { label: string; reasons: Report['reasons'] }): JSX.Element | null {
  if (!reasons.length) return null
  return (
    <Rows
      label={label}
      items={reasons}
      id={({ line, reason }) => `${line} ${reason}`}
      columns={[
        {
          name: label,
          cell: ({ line, lines }) => (
            <>
              {count(line)}
              {lines > 1 && <small>and {counted(lines - 1, 'other')}</small>}
            </>
          ),
        },
        { name: 'Reason', kind: 'long', cell: ({ reason }) => reason },
      ]}
    />
  )
}
