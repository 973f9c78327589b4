/** The unsaved changes of a task. Only what the user has touched is kept, so that saving undoes nobody else's change. */
import type { TaskFields } from '../server/tasks'

export interface Edits extends Partial<TaskFields> {
  /** The stored script from which `flux` was made. */
  baseScript?: string
}

/** The node ignores white space around a script, and a text field has no carriage returns. */
export function isSameScript(a: string, b: string): boolean {
  const normalize = (script: string): string => script.replace(/\r\n?/g, '\n').trim()
  return normalize(a) === normalize(b)
}

export function withScript(edits: Edits, stored: TaskFields, flux: string): Edits {
  const { description, status, baseScript = stored.flux } = edits
  // After an undo, the editor follows the stored script again.
  if (flux === stored.flux) return { description, status }
  return { description, status, flux, baseScript }
}

/** A member that is set back counts as untouched, or saving would undo somebody else's later change of it. */
export const withDescription = (edits: Edits, stored: TaskFields, description: string): Edits => ({
  ...edits,
  description: description === (stored.description ?? '') ? undefined : description,
})

export const withStatus = (edits: Edits, stored: TaskFields, status: TaskFields['status']): Edits => ({
  ...edits,
  status: status === stored.status ? undefined : status,
})

export const editedFields = (stored: TaskFields, edits: Edits): TaskFields => ({
  flux: edits.flux ?? stored.flux,
  description: edits.description ?? stored.description ?? '',
  status: edits.status ?? stored.status,
})

/** The members to send; `undefined` if there are none, because an empty PATCH would take the task over. */
export function changedFields(stored: TaskFields, edits: Edits): Partial<TaskFields> | undefined {
  const { flux, description, status } = editedFields(stored, edits)
  const changes: Partial<TaskFields> = {}
  if (!isSameScript(flux, stored.flux)) changes.flux = flux
  if (description !== (stored.description ?? '')) changes.description = description
  if (status !== stored.status) changes.status = status
  return Object.keys(changes).length ? changes : undefined
}

/** Whether saving would replace a script that the user has not seen. */
export const overwritesScript = (stored: TaskFields, edits: Edits): boolean =>
  changedFields(stored, edits)?.flux !== undefined && !isSameScript(stored.flux, edits.baseScript ?? stored.flux)

/** The draft of a stored task. */
export const draftKey = (id: string): string => `task.${id}`
