import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { assertDatabaseCreated } from '../admin/created'
import { planDatabase } from '../admin/schema-plans'
import { useDraft } from '../drafts'
import { go } from '../route'
import { databases } from '../server/schema'
import { TextField } from './form-fields'
import { StatementDialog } from './statement-form'

export const DURATION_HINT = 'Older points are deleted. For example 12h, 30d or 52w; INF keeps points forever.'

interface Input {
  name: string
  duration: string
}

export const EMPTY_INPUT: Input = { name: '', duration: 'INF' }

/** The fields of a new database or bucket. */
export function NameAndDuration({ value, onChange }: { value: Input; onChange(value: Input): void }): JSX.Element {
  return (
    <>
      <TextField label="Name" isFirst value={value.name} onChange={(name) => onChange({ ...value, name })} />
      <TextField
        label="Retention duration"
        hint={DURATION_HINT}
        value={value.duration}
        onChange={(duration) => onChange({ ...value, duration })}
      />
    </>
  )
}

function NewDatabaseDialog({ onClose }: { onClose(): void }): JSX.Element {
  const [input, setInput] = useDraft('new database', EMPTY_INPUT)
  const { name, duration } = input
  // The node reports success if the database exists.
  const check = async (): Promise<void> => {
    if ((await databases()).includes(name)) throw new Error(`The database ${name} already exists.`)
  }
  const finish = (): void => {
    setInput(EMPTY_INPUT)
    go('schema', { db: name })
  }
  return (
    <StatementDialog
      title="New database"
      action="Create database"
      plan={planDatabase(name, duration)}
      check={check}
      verify={() => assertDatabaseCreated(name)}
      onDone={finish}
      onClose={onClose}
    >
      <p>For a client of InfluxDB 2.x, use “New bucket” instead, because some of them do not find a database.</p>
      <NameAndDuration value={input} onChange={setInput} />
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
