import type { JSX } from 'preact'
import { type Loaded, useLoaded } from '../loaded'
import { useAccess } from '../server/access'
import { hasStatus } from '../server/request'
import { lastWarnings, previewWarnings } from '../server/warnings'
import { useShared } from '../shared'
import { withCommands } from './with-commands'

const SYNTAX_ERROR = 400

/** The node's warnings are clauses, as in a terminal. */
const asSentence = (warning: string): string => `${warning.charAt(0).toUpperCase()}${warning.slice(1)}.`

/** Asks the node what else a statement would break. Do not let the user confirm it while that is loading. */
export function useConsequences(statement: string | undefined): Loaded<string[]> {
  const asked = useAccess().isAdmin ? statement : undefined
  const loaded = useLoaded(asked ?? '', async (signal) => (asked ? previewWarnings(asked, signal) : []))
  return { ...loaded, isLoading: Boolean(asked) && loaded.isLoading }
}

export function Consequences({ loaded: { value = [], error } }: { loaded: Loaded<string[]> }): JSX.Element {
  return (
    <>
      {value.map((warning) => (
        <p key={warning} class="verdict doubtful">
          {withCommands(asSentence(warning))}
        </p>
      ))}
      {error && !hasStatus(error, SYNTAX_ERROR) && (
        <p class="verdict doubtful">The node has not said what else this would break: {error.message}</p>
      )}
    </>
  )
}

/** The warnings of the last changes, above every page, because a form closes or leaves its page when it is done. */
export function LastWarnings(): JSX.Element | null {
  const changes = useShared(lastWarnings)
  if (changes.length === 0) return null

  const dismiss = (): void => {
    lastWarnings.value = []
  }
  return (
    <section class="banner last-warnings" aria-label="Warnings about the last changes" aria-live="polite">
      {changes.flatMap(({ statement, warnings }) =>
        warnings.map((warning) => (
          <p>
            After {statement ? <code>{statement}</code> : 'a change'}: {withCommands(asSentence(warning))}
          </p>
        )),
      )}
      <button type="button" onClick={dismiss}>
        Dismiss
      </button>
    </section>
  )
}
