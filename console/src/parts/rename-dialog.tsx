import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { blankNameProblem, type Plan } from '../admin/plan'
import { identifier } from '../influxql/quote'
import { TextField } from './form-fields'
import { StatementDialog } from './statement-form'

type Kind = 'measurement' | 'database'

function planRename(kind: Kind, oldName: string, name: string): Plan {
  const problem = name === oldName ? 'Enter another name.' : blankNameProblem(name)
  if (problem) return { problem }

  return {
    statement: `ALTER ${kind.toUpperCase()} ${identifier(oldName)} RENAME TO ${identifier(name)}`,
    warnings: [
      `Dashboards, alerts and tasks that read “${oldName}” find no points until you give them the new name.`,
      'Writes to the old name are forwarded for a while, by default 30 days. Change your clients in that time.',
    ],
  }
}

interface Props {
  kind: Kind
  database: string
  oldName: string
  onRenamed(name: string): void
  onClose(): void
}

export function RenameDialog({ kind, database, oldName, onRenamed, onClose }: Props): JSX.Element {
  const [name, setName] = useState(oldName)

  return (
    <StatementDialog
      title={`Rename ${kind}`}
      action={`Rename ${kind}`}
      database={database}
      plan={planRename(kind, oldName, name)}
      onDone={() => onRenamed(name)}
      onClose={onClose}
    >
      <TextField
        label="New name"
        isFirst
        hint="It applies to all retention policies."
        value={name}
        onChange={setName}
      />
    </StatementDialog>
  )
}
