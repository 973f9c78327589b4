import type { JSX } from 'preact'
import { count, counted } from '../format'
import { summarize } from '../import/outcome'
import { link } from '../route'
import { useAccess } from '../server/access'
import type { Destination, Report } from '../server/import'
import { Rows } from './list'

/** An import that has started. It is still running if it has neither a report nor an error. */
export interface Attempt extends Destination {
  sourceId: number
  /** The measurement of the first point. */
  measurement: string
  /** The warnings that the preview has already shown. */
  knownWarnings: string[]
  report?: Report
  error?: Error
}

interface OutcomeProps {
  attempt: Attempt
  /** True if the user chose another file or changed the text while the write was running. */
  isOfEarlierSource: boolean
}

export function ImportOutcome({ attempt, isOfEarlierSource }: OutcomeProps): JSX.Element {
  const { db, rp, measurement, knownWarnings, report, error } = attempt
  const access = useAccess()
  if (error)
    return (
      <div class="problem" role="alert">
        <p>
          The write to {db} failed: {error.message}
        </p>
        <p>Some points may have been written before it stopped.</p>
      </div>
    )
  if (!report) return <p role="status">Writing to {db}…</p>
  const { level, text } = summarize(report)
  return (
    <div role={level === 'good' ? 'status' : 'alert'}>
      <p class={`verdict ${level}`}>
        {isOfEarlierSource && 'The previous write: '}
        {text}{' '}
        {report.written > 0 && access.canRead(db) && <a href={link('query', { db, rp, measurement })}>Show chart</a>}
      </p>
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
