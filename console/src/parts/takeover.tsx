/** The Overview's notices of a takeover of InfluxDB's data, whose log nobody may have read. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { useLoaded } from '../loaded'
import { json, request } from '../server/request'
import { Problem } from './problem'
import { withCommands } from './with-commands'

const PATH = 'api/v1/takeover'

interface Takeover {
  report: { summary: string; notes: string[] } | null
  warning: string | null
}

export function TakeoverNotice(): JSX.Element | null {
  const { value, again } = useLoaded('takeover', (signal) => json<Takeover>(PATH, { signal }))
  const [error, setError] = useState<Error>()
  if (!value) return null

  const { report, warning } = value
  const dismiss = (): void => {
    request(PATH, { method: 'DELETE' }).then(again, setError)
  }
  return (
    <>
      {warning && (
        <section class="precaution exposed" aria-label="Outdated copy">
          <p>{withCommands(warning)}</p>
        </section>
      )}
      {report && (
        <section class={`precaution ${report.notes.length ? 'exposed' : ''}`} aria-label="Takeover">
          <p>
            This node has taken InfluxDB’s place. {report.summary}
            {report.notes.length > 0 && ' The following has changed, has stayed behind or is inactive:'}
          </p>
          {report.notes.length > 0 && (
            <ul>
              {report.notes.map((note) => (
                <li key={note}>{withCommands(note)}</li>
              ))}
            </ul>
          )}
          <button type="button" class="quiet" onClick={dismiss}>
            Dismiss
          </button>
          <Problem error={error} />
        </section>
      )}
    </>
  )
}
