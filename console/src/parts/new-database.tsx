import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { planDatabase } from '../admin/schema-plans'
import { useDraft } from '../drafts'
import { go } from '../route'
import { createDatabase } from '../server/new-database'
import { TextField } from './form-fields'
import { StatementDialog } from './statement-form'

export const DURATION_HINT = 'Older points are deleted. For example 12h, 30d or 52w; INF keeps points forever.'

const EMPTY_INPUT = { name: '', duration: 'INF' }

function NewDatabaseDialog({ onClose }: { onClose(): void }): JSX.Element {
  const [input, setInput] = useDraft('new database', EMPTY_INPUT)
  const { name, duration } = input
  const finish = (): void => {
    setInput(EMPTY_INPUT)
    go('schema', { db: name })
  }
  return (
    <StatementDialog
      title="New database"
      action="Create database"
      plan={planDatabase(name, duration, createDatabase)}
      onDone={finish}
      onClose={onClose}
    >
      <TextField label="Name" isFirst value={name} onChange={(name) => setInput({ ...input, name })} />
      <TextField
        label="Retention duration"
        hint={DURATION_HINT}
        value={duration}
        onChange={(duration) => setInput({ ...input, duration })}
      />
    </StatementDialog>
  )
}

/** A button with its dialog. It opens the new database on the Schema page. */
export function NewDatabase(): JSX.Element {
  const [isOpen, setOpen] = useState(false)
  return (
    <>
      <button type="button" onClick={() => setOpen(true)}>
        New database…
      </button>
      {isOpen && <NewDatabaseDialog onClose={() => setOpen(false)} />}
    </>
  )
}
