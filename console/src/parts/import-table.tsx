import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { count } from '../format'
import { isFixedRole, type Settings, withRole, withRoles, withType } from '../import/settings'
import type { FieldType, Role, Table, TableColumn } from '../server/import'

const ROLE_LABELS: Record<Role, string> = {
  time: 'Time',
  tag: 'Tag',
  field: 'Field',
  measurement: 'Measurement',
  ignored: 'Ignore',
  tag_set: 'Tags',
  field_name: 'Field name',
  field_value: 'Field value',
}
const SELECTABLE_ROLES = (Object.keys(ROLE_LABELS) as Role[]).filter((role) => !isFixedRole(role))
/** The choice that adds a column to the time, where `time` would replace the current time columns. */
const TIME_PART = 'time_part'
const TYPES: FieldType[] = ['float', 'integer', 'unsigned', 'boolean', 'string']
const DELIMITERS: Record<string, string> = { ',': 'comma', ';': 'semicolon', '\t': 'tab', '|': 'pipe', ' ': 'space' }
/** Thousands of selects would make the page slow. */
const COLUMNS_PER_PAGE = 50

interface Props {
  table: Table
  settings: Settings
  onChange(settings: Settings): void
}

/** The first rows of a CSV file, below controls for the role and the type of each column. */
export function ImportTable(props: Props): JSX.Element {
  const { table, settings } = props
  const [chosenStart, setStart] = useState(0)
  const start = chosenStart < table.columns.length ? chosenStart : 0
  const end = Math.min(start + COLUMNS_PER_PAGE, table.columns.length)
  // A choice shows at once, before the node has confirmed it.
  const columns = table.columns.slice(start, end).map((column) => ({
    ...column,
    role: isFixedRole(column.role) ? column.role : (settings.roles.get(column.name) ?? column.role),
  }))
  return (
    <>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the table. */}
      <section class="import-table" aria-label="Preview" tabIndex={0}>
        <table>
          <thead>
            <tr>
              {columns.map((column) => (
                <th key={column.name} scope="col" data-role={column.role} title={column.name}>
                  {column.name}
                </th>
              ))}
            </tr>
            <tr>
              {columns.map((column) => (
                <td key={column.name} data-role={column.role}>
                  <RoleControl {...props} column={column} />
                  <TypeControl {...props} column={column} />
                </td>
              ))}
            </tr>
          </thead>
          <tbody>
            {table.rows.map((row, line) => (
              <tr key={line}>
                {columns.map(({ name, role }, index) => (
                  <td key={name} data-role={role} title={row[start + index]}>
                    {row[start + index]?.replace(/\r?\n/g, ' ↵ ')}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </section>
      {table.columns.length > COLUMNS_PER_PAGE && (
        <p class="tools below">
          <button type="button" disabled={start === 0} onClick={() => setStart(start - COLUMNS_PER_PAGE)}>
            Previous columns
          </button>
          <button type="button" disabled={end === table.columns.length} onClick={() => setStart(end)}>
            Next columns
          </button>
          Columns {count(start + 1)} to {count(end)} of {count(table.columns.length)}
        </p>
      )}
      <p class="note">
        {table.sheets[0]
          ? `The first rows of the sheet ${table.sheets[0]}.`
          : `The first rows. Delimiter: ${DELIMITERS[table.delimiter] ?? table.delimiter}.`}{' '}
        Tags identify a series; fields hold its values.
        {!table.has_header && ' The file has no header: set Column names under Advanced options.'}
        {table.has_other_tables && ' More tables with other columns follow. They are imported too.'}
      </p>
    </>
  )
}

type ControlProps = Props & { column: TableColumn }

function RoleControl({ table, settings, onChange, column: { name, role } }: ControlProps): JSX.Element {
  if (isFixedRole(role)) return <span>{ROLE_LABELS[role]}</span>
  const canJoinTime = role !== 'time' && table.columns.some((column) => column.role === 'time' && column.name !== name)
  const choose = (choice: string): void =>
    onChange(
      choice === TIME_PART ? withRoles(settings, [[name, 'time']]) : withRole(settings, table, name, choice as Role),
    )
  return (
    <select aria-label={`Role of ${name}`} value={role} onChange={(event) => choose(event.currentTarget.value)}>
      {SELECTABLE_ROLES.map((choice) => (
        <option key={choice} value={choice}>
          {ROLE_LABELS[choice]}
        </option>
      ))}
      {canJoinTime && <option value={TIME_PART}>Part of the time</option>}
    </select>
  )
}

function TypeControl({ settings, onChange, column: { name, role, type } }: ControlProps): JSX.Element | null {
  if (role !== 'field' && role !== 'field_value') return null
  const chosen = settings.types.get(name)
  return (
    <select
      aria-label={`Type of ${name}`}
      value={chosen ?? type ?? ''}
      onChange={(event) => onChange(withType(settings, name, (event.currentTarget.value as FieldType) || undefined))}
    >
      {(chosen || !type) && <option value="">Detect type</option>}
      {TYPES.map((choice) => (
        <option key={choice}>{choice}</option>
      ))}
    </select>
  )
}
