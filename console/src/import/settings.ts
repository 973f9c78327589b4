/** What the user has chosen for a file, and the request parameters that follow from it. */
import type { FieldType, ImportParameters, Role, Table } from '../server/import'

export interface Settings {
  /**
   * Parameters of the import route that do not refer to columns. An empty value is not sent.
   * `time` and `tags` are there only after a click on the node's advice.
   */
  options: ImportParameters
  /** Choices by column name. The other columns keep what the node detects or suggests. */
  roles: ReadonlyMap<string, Role>
  types: ReadonlyMap<string, FieldType>
}

export const NO_SETTINGS: Settings = { options: {}, roles: new Map(), types: new Map() }

export function withOption(settings: Settings, name: string, value: string): Settings {
  // Another sheet must not inherit the measurement, or it would replace the values of this one.
  const forgotten = name === 'sheet' ? { measurement: '' } : undefined
  return { ...settings, options: { ...settings.options, ...forgotten, [name]: value } }
}

/** Makes the node take exactly these columns for the time. */
export function withTime(settings: Settings, columns: string[]): Settings {
  const roles = [...settings.roles].filter(([name, role]) => role !== 'time' && !columns.includes(name))
  return withOption({ ...settings, roles: new Map(roles) }, 'time', list(columns))
}

/** The settings for the next sheet of a workbook, whose columns may differ. */
export function forSheet({ options: { timezone = '' } }: Settings, sheet: string): Settings {
  return { ...NO_SETTINGS, options: { timezone, sheet } }
}

/** Sets the type of a field. Without `type`, the node infers it again. */
export function withType(settings: Settings, column: string, type: FieldType | undefined): Settings {
  const types = new Map(settings.types)
  if (type) types.set(column, type)
  else types.delete(column)
  return { ...withRoles(settings, type ? [[column, 'field']] : []), types }
}

export function withRoles(settings: Settings, roles: [column: string, role: Role][]): Settings {
  return { ...settings, roles: new Map([...settings.roles, ...roles]) }
}

/** Gives a column a role. A point has one time and one measurement, so the column that had that role loses it. */
export function withRole(settings: Settings, table: Table, column: string, role: Role): Settings {
  const isExclusive = role === 'time' || role === 'measurement'
  const replaced = table.columns
    .filter((other) => isExclusive && (settings.roles.get(other.name) ?? other.role) === role)
    // No field may be called "time".
    .map(({ name }): [string, Role] => [name, name === 'time' ? 'ignored' : 'field'])
  return withRoles(settings, [...replaced, [column, role]])
}

/** Roles that the format of a file dictates. */
export const isFixedRole = (role: Role): boolean => ['tag_set', 'field_name', 'field_value'].includes(role)

/** The value of a list parameter. The node treats an empty value as not given, so an empty list is a comma. */
function list(items: string[]): string {
  // A backslash before the separating comma would escape it. The node trims the space.
  return items.map((item) => item.replaceAll(',', '\\,').replace(/\\$/, '\\ ')).join(',') || ','
}

/** The role of each column of `detected`: the user's choice, or else the node's suggestion, or else the file's. */
function effectiveRoles({ columns, suggested }: Table, settings: Settings): Map<string, Role> {
  const suggestedRole = (name: string): Role | undefined => {
    if (suggested.time?.includes(name)) return 'time'
    return suggested.tags?.includes(name) ? 'tag' : undefined
  }
  return new Map(
    columns.map(({ name, role }) => [
      name,
      isFixedRole(role) ? role : (settings.roles.get(name) ?? suggestedRole(name) ?? role),
    ]),
  )
}

/** What follows the date, in the order that the node expects: the time of day, AM or PM, and the zone. */
const LATER_TIME_PARTS = [
  /^\d\d?:\d\d/,
  /^[ap]m$/i,
  /^([+-]\d|Z$|UTC|GMT|(?!OCT|SEPT)[A-Z]{2,4}T$|[A-Z][A-Za-z]+\/[A-Z])/,
]

/** The node joins the time columns in the given order. The parts of the date keep the order of the file. */
function inTimeOrder({ columns, rows }: Table, names: string[]): string[] {
  const rank = (name: string): number => {
    const index = columns.findIndex((column) => column.name === name)
    const cells = rows.map((row) => row[index]?.trim() ?? '').filter(Boolean)
    // The other cells may be units or totals.
    return LATER_TIME_PARTS.findIndex((pattern) => 2 * cells.filter((cell) => pattern.test(cell)).length > cells.length)
  }
  return [...names].sort((first, second) => rank(first) - rank(second))
}

/** The parameters under which the node describes a file before any choice about its columns. */
export function detectionParameters({ options }: Settings): ImportParameters {
  return Object.fromEntries(Object.entries(options).filter(([name, value]) => value && name !== 'measurement'))
}

/** The parameters that import a file as chosen. `detected` is its table under `detectionParameters`. */
export function importParameters(detected: Table, settings: Settings): ImportParameters {
  const { columns, suggested } = detected
  const roles = effectiveRoles(detected, settings)
  const having = (role: Role): string[] => [...roles.keys()].filter((name) => roles.get(name) === role)
  // Only differences are sent, so that later tables of the file keep their own roles.
  const changedTo = (role: Role): string[] =>
    columns.filter((column) => column.role !== role && roles.get(column.name) === role).map(({ name }) => name)
  const parameters = detectionParameters(settings)
  const setList = (name: string, items: string[] = []): void => {
    if (items.length) parameters[name] = list(items)
  }
  setList('columns', suggested.columns)
  if (suggested.skip_rows) parameters.skip_rows = String(suggested.skip_rows)
  const hasLostTime = columns.some(({ name, role }) => role === 'time' && roles.get(name) !== role)
  if (changedTo('time').length || hasLostTime) setList('time', inTimeOrder(detected, having('time')))
  // The node asks about a field with the name of a stored tag, unless the user has chosen that role.
  const chosenFields = having('field').filter((name) => settings.roles.has(name))
  // An empty list makes text columns fields, and lets rows replace each other. So it needs a choice, or an open question.
  const isChosen = suggested.tags && (chosenFields.length || detected.undecided.length)
  if (isChosen || changedTo('tag').length) parameters.tags = list(changedTo('tag'))
  setList('fields', chosenFields)
  setList('ignore', changedTo('ignored'))
  const [measurementColumn] = changedTo('measurement')
  if (measurementColumn) parameters.measurement_column = measurementColumn
  // With `tags` alone, the node reads InfluxDB's CSV as a plain table if a spreadsheet has saved it.
  else if (parameters.tags && having('measurement').includes('name')) parameters.measurement_column = 'name'
  const measurement = settings.options.measurement?.trim()
  if (measurement && !having('measurement').length) parameters.measurement = measurement
  // In a table with a `_field` column, a type can also belong to a field that is not a column.
  const hasNamedFields = having('field_name').length > 0
  const isField = (name: string): boolean =>
    roles.has(name) ? ['field', 'field_value'].includes(roles.get(name) ?? '') : hasNamedFields
  const types = [...settings.types].filter(([name]) => isField(name))
  setList(
    'types',
    types.map(([name, type]) => `${name}=${type}`),
  )
  return parameters
}
