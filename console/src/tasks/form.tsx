import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { draftOf, useDraft } from '../drafts'
import { errorToken } from '../explorer/error-marker'
import { Editor } from '../parts/editor'
import { CheckField, TextField } from '../parts/form-fields'
import { Problem } from '../parts/problem'
import { fluxChoicesAt } from '../server/flux-choices'
import type { TaskFields, TaskWithScript } from '../server/tasks'
import { changedFields, draftKey, type Edits, editedFields, withDescription, withScript, withStatus } from './edits'

interface Props {
  /** The key of the draft that has the unsaved changes. */
  draft: string
  /** The stored task, or what a new one begins with. */
  stored: TaskFields
  /** The name of the stored task. It is missing for a new one. */
  name?: string
  /** The error of the last run, if that ran the stored script. */
  runError?: string
  /** Returns `undefined` if the user has canceled. */
  save(edits: Edits): Promise<TaskWithScript | undefined>
  onSaved(task: TaskWithScript): void
}

const NO_EDITS: Edits = {}

function errorMarker(message: string | undefined, script: string): { message: string; from: number } | undefined {
  const token = message && errorToken(message, script, undefined, 'flux')
  return token ? { message, from: token.from } : undefined
}

/** Ends the draft that was saved. What was typed during the request goes on as a draft of the saved task. */
function finishDraft(key: string, submitted: Edits, saved: TaskWithScript): void {
  const latest = draftOf<Edits>(key).value ?? submitted
  draftOf<Edits>(key).value = undefined
  if (latest !== submitted) draftOf<Edits>(draftKey(saved.id)).value = { ...latest, baseScript: saved.flux }
}

export function TaskForm({ draft, stored, name, runError, save, onSaved }: Props): JSX.Element {
  const isNew = name === undefined
  const subject = isNew ? 'A new task' : `The task “${name}”`
  const [edits, setEdits] = useDraft(draft, NO_EDITS, (kept) => changedFields(stored, kept) && subject)
  const [refusal, setRefusal] = useState<{ error: Error; script: string }>()
  const [isSaving, setSaving] = useState(false)
  const { flux, description = '', status } = editedFields(stored, edits)
  const changes = changedFields(stored, edits)
  // The node would take an empty script for no change.
  const canSave = (isNew || changes !== undefined) && flux.trim() !== '' && !isSaving

  const submit = async (event?: Event): Promise<void> => {
    event?.preventDefault()
    if (!canSave) return

    setRefusal(undefined)
    setSaving(true)
    try {
      const saved = await save(edits)
      if (saved) {
        finishDraft(draft, edits, saved)
        onSaved(saved)
      }
    } catch (error) {
      setRefusal({ error: error as Error, script: flux })
    }
    setSaving(false)
  }
  const discard = (): void => {
    setEdits(NO_EDITS)
    setRefusal(undefined)
  }

  const storedError = flux === stored.flux ? runError : undefined
  return (
    <form class="stack task-form" aria-label="Task" onSubmit={submit}>
      <Editor
        text={flux}
        label="Script"
        language="flux"
        placeholder={'option task = {name: "…", every: 1h}'}
        hasLineNumbers
        error={errorMarker(refusal?.script === flux ? refusal.error.message : storedError, flux)}
        onChange={(typed): void => setEdits(withScript(edits, stored, typed))}
        onRun={submit}
        choicesAt={fluxChoicesAt}
      />
      <p class="note">
        The name and the schedule are in <code>option task</code>.
      </p>
      <Problem error={refusal?.error} />
      <TextField
        label="Description"
        value={description}
        onChange={(description): void => setEdits(withDescription(edits, stored, description))}
      />
      <CheckField
        label="Active"
        value={status === 'active'}
        onChange={(isActive): void => setEdits(withStatus(edits, stored, isActive ? 'active' : 'inactive'))}
      />
      {!isNew && changes?.flux !== undefined && (
        <p class="verdict doubtful">
          Saving a changed script makes you the task's owner: it then runs with your rights.
        </p>
      )}
      <div class="tools">
        <button type="submit" class="primary" disabled={!canSave} title="Ctrl+Enter or ⌘+Enter">
          {isNew ? 'Create task' : 'Save'}
        </button>
        <button type="button" disabled={!changes || isSaving} onClick={discard}>
          Discard changes
        </button>
        <span role="status" class="faint">
          {isNew || changes ? 'Not saved' : 'Saved'}
        </span>
      </div>
    </form>
  )
}
