/** What the node says about the side effects of statements, before and after they run. */
import { Shared } from '../shared'
import { json } from './request'
import { credentials } from './session'
import type { WarnedChange } from './warned-changes'

/** The warnings that came with confirmed changes. They stay until they are dismissed, or their object changes again. */
export const lastWarnings = new Shared<WarnedChange[]>([])

// They may name tokens, which are no business of the next user.
credentials.listen(() => {
  if (!credentials.value) lastWarnings.value = []
})

/** Runs nothing. Only admins may ask. */
export async function previewWarnings(statement: string, signal: AbortSignal): Promise<string[]> {
  const body = new URLSearchParams({ q: statement })
  return (await json<{ warnings: string[] }>('api/v1/warnings', { method: 'POST', body, signal })).warnings
}
