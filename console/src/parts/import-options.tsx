import type { Options } from '../server/import'

interface Option {
  name: string
  label: string
  hint?: string
  /** Values with the words that stand for them. The first one holds if nothing is said. */
  choices?: Record<string, string>
}

const FORMAT: Option = { name: 'csv', label: 'Format', choices: { false: 'line protocol', true: 'CSV' } }

const ENCODING: Option = { name: 'encoding', label: 'Encoding', hint: 'utf-8, cp1252, …' }

const CSV: Option[] = [
  { name: 'measurement', label: 'Measurement', hint: 'the name of the file' },
  { name: 'tags', label: 'Columns that are tags', hint: 'city,sensor' },
  { name: 'time', label: 'Column with the time', hint: 'found by its name' },
  { name: 'time-format', label: 'Form of the time', hint: 'dmy, mdy, ymd, s, ms, …' },
  { name: 'timezone', label: 'Time zone', hint: 'UTC' },
  { name: 'ambiguous-time', label: 'Repeated hour', hint: 'earlier, later' },
  { name: 'period-start', label: 'Times are periods', choices: { false: 'no', true: 'yes, store their start' } },
  { name: 'delimiter', label: 'Between cells', hint: 'found by itself' },
  { name: 'decimal', label: 'Before decimals', hint: 'found by itself' },
  { name: 'accounting', label: 'Accounting format', choices: { false: 'no', true: '(3.5) and 3.5- are negative' } },
  { name: 'missing', label: 'Stands for no value', hint: 'n/a,-' },
  { name: 'types', label: 'Types of fields', hint: 'code=string' },
  { name: 'columns', label: 'Names of all columns', hint: 'if there is no header' },
  { name: 'skip-rows', label: 'Lines to leave out', hint: '0' },
  ENCODING,
]

const LINES: Option[] = [
  {
    name: 'precision',
    label: 'Unit of times',
    choices: { ns: 'nanoseconds', u: 'microseconds', ms: 'milliseconds', s: 'seconds', m: 'minutes', h: 'hours' },
  },
  ENCODING,
]

interface Props {
  options: Options
  onChange(options: Options): void
}

/** Each has the name and the meaning that it has in `hyperbytedb import`. */
export function ImportOptions({ options, onChange }: Props) {
  const set = (name: string) => (event: { currentTarget: { value: string } }) =>
    // The options of the other format are hidden, so they must not stay in effect.
    onChange({ ...(name === 'csv' ? {} : options), [name]: event.currentTarget.value })
  return (
    <div class="options">
      {[FORMAT, ...(options.csv === 'true' ? CSV : LINES)].map(({ name, label, hint, choices }) => (
        <label key={name}>
          {label}
          {choices ? (
            <select value={options[name] || Object.keys(choices)[0]} onChange={set(name)}>
              {Object.entries(choices).map(([value, words]) => (
                <option key={value} value={value}>
                  {words}
                </option>
              ))}
            </select>
          ) : (
            <input
              value={options[name] ?? ''}
              placeholder={hint}
              spellcheck={false}
              autocapitalize="off"
              onInput={set(name)}
            />
          )}
        </label>
      ))}
    </div>
  )
}

/** An option in a message of the node, maybe with a value that it proposes. */
const PROPOSAL = /(--[a-z-]+(?: (?:'[^']*'|[.,](?= )))?)/

/** What has to be said before a file can be read. The node writes options as on a command line; here, they are fields. */
export function ImportAdvice({ text, options, onChange }: Props & { text: string }) {
  const part = (text: string, at: number) => {
    const [, name = '', value] = /^--([a-z-]+)(?: (.+))?/.exec(text) ?? []
    const label = [...CSV, ...LINES].find((option) => option.name === name)?.label
    if (at % 2 === 0 || !label) return text
    if (!value) return <strong key={at}>{label}</strong>
    return (
      <button key={at} type="button" onClick={() => onChange({ ...options, [name]: value })}>
        {label}: {value === "''" ? 'none' : value.replaceAll("'", '')}
      </button>
    )
  }
  return (
    <p class="problem advice" role="alert">
      {text.split(PROPOSAL).map(part)}
    </p>
  )
}
