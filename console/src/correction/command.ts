/** The command for a `DELETE` that the node refuses, because it has a condition on a field. */
import { statementTexts } from '../influxql/statements'
import { word } from '../shell'

/** InfluxDB's message, which the node keeps. */
const FIELDS_UNSUPPORTED = 'fields not supported in WHERE clause during deletion'

/** `errors` has an entry for each statement of the text. `DROP SERIES` gets the same message, but is no correction. */
export function refusedDelete(text: string, errors: (string | undefined)[]): string | undefined {
  const statement = statementTexts(text)[errors.findIndex((error) => error?.includes(FIELDS_UNSUPPORTED))]
  return statement && /^delete\b/i.test(statement) ? statement : undefined
}

/** Without the equals sign, a value that begins with a dash would be taken for another option. */
const option = (name: string, value: string): string => `--${name}${value.startsWith('-') ? '=' : ' '}${word(value)}`

/** The command that previews a statement. An option without a value is left out. */
export function correctCommand(statement: string, options: Record<string, string | null | undefined>): string {
  const given = Object.entries(options).flatMap(([name, value]) => (value ? [option(name, value)] : []))
  return ['hyperbytedb correct', ...given, word(statement)].join(' ')
}
