/** The options of an import that do not refer to columns. Their names are parameters of the import route. */

export interface ImportOption {
  name: string
  label: string
  placeholder?: string
  /** Shown below a text input. */
  examples?: string
  /** Values and their labels. The empty value is the default. */
  choices?: Record<string, string>
}

const UNITS = { ns: 'Nanoseconds', u: 'Microseconds', ms: 'Milliseconds', s: 'Seconds', m: 'Minutes', h: 'Hours' }

const FORMAT: ImportOption = { name: 'csv', label: 'Format', choices: { '': 'Detect', true: 'CSV' } }
const ENCODING: ImportOption = { name: 'encoding', label: 'Encoding', placeholder: 'utf-8' }

export const MEASUREMENT: ImportOption = { name: 'measurement', label: 'Measurement' }
export const TIME_ZONE: ImportOption = { name: 'timezone', label: 'Time zone' }
export const PRECISION: ImportOption = {
  name: 'precision',
  label: 'Timestamp unit',
  choices: { '': 'Not set', ...UNITS },
}

export const ADVANCED_LINE_OPTIONS: ImportOption[] = [FORMAT, ENCODING]

export const ADVANCED_CSV_OPTIONS: ImportOption[] = [
  { name: 'delimiter', label: 'Delimiter', placeholder: 'Detect', examples: '; or tab' },
  { name: 'decimal', label: 'Decimal separator', choices: { '': 'Detect', '.': 'Point (1.5)', ',': 'Comma (1,5)' } },
  { name: 'missing', label: 'Null values', examples: 'n/a,-' },
  { name: 'accounting', label: 'Accounting format', choices: { '': 'No', true: '(3.5) and 3.5- are negative' } },
  { name: 'strip_units', label: 'Strip units', choices: { '': 'No', true: '21.5 °C and $0.40 are numbers' } },
  { name: 'time_format', label: 'Time format', placeholder: 'Detect', examples: 'dmy, ms or %Y-%m' },
  { ...PRECISION, choices: { '': 'Detect', ...UNITS } },
  {
    name: 'ambiguous_time',
    label: 'Repeated hour (DST)',
    choices: { '': 'Detect', earlier: 'Earlier', later: 'Later' },
  },
  { name: 'period_start', label: 'Times are periods', choices: { '': 'No', true: 'Yes, store their start' } },
  { name: 'skip_rows', label: 'Lines to skip', placeholder: '0' },
  { name: 'columns', label: 'Column names', placeholder: 'From the header', examples: 'time,city,value' },
  { name: 'sheet', label: 'Sheet of a workbook', placeholder: 'The one with data' },
  { name: 'accept', label: 'Accept doubtful cells', examples: 'total,bill' },
  ENCODING,
  FORMAT,
]
