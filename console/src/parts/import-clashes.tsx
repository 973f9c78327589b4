import type { JSX } from 'preact'
import { type Settings, withRoles } from '../import/settings'
import { source } from '../influxql/quote'
import { useLoaded } from '../loaded'
import { useAccess } from '../server/access'
import type { Destination, Table } from '../server/import'
import { fields, tags } from '../server/schema'

interface Props {
  destination: Destination
  table: Table
  settings: Settings
  onChange(settings: Settings): void
}

/** Warns about columns that would make a name both a tag and a field of an existing measurement. */
export function RoleClashes({ destination: { db, rp }, table, settings, onChange }: Props): JSX.Element {
  const canRead = useAccess().canRead(db)
  const from = source(table.measurement, rp)
  // The warning is optional, so a failure to load the schema is not shown.
  const { value: existing } = useLoaded(JSON.stringify([db, from, canRead]), async (signal) => {
    if (!canRead || !table.measurement) return undefined
    const [tag, field] = await Promise.all([tags(db, from, signal), fields(db, from, signal)])
    return { tag, field: field.map(({ name }) => name) }
  })
  const warnings = table.columns.flatMap(({ name, role }) => {
    if (role !== 'tag' && role !== 'field') return []
    const other = role === 'tag' ? 'field' : 'tag'
    if (!existing?.[other].includes(name) || existing[role].includes(name)) return []
    return (
      <p key={name} class="verdict advice import-warning">
        {name} is a {other} of the existing measurement {table.measurement}, and would become a {role} too.{' '}
        <button type="button" onClick={() => onChange(withRoles(settings, [[name, other]]))}>
          Make it a {other}
        </button>
      </p>
    )
  })
  return <>{warnings}</>
}
