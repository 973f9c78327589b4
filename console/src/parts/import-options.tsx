import type { JSX } from 'preact'
import { parseAdvice } from '../import/advice'
import {
  ADVANCED_CSV_OPTIONS,
  ADVANCED_LINE_OPTIONS,
  type ImportOption,
  MEASUREMENT,
  PRECISION,
  TIME_ZONE,
} from '../import/options'
import { NO_SETTINGS, type Settings, withOption } from '../import/settings'
import type { Table } from '../server/import'

interface Props {
  settings: Settings
  onChange(settings: Settings): void
}

interface ControlProps extends Props {
  option: ImportOption
  /** The id of a `datalist` with values to offer. */
  list?: string
}

function OptionControl({ option, list, settings, onChange }: ControlProps): JSX.Element {
  const { name, label, placeholder, examples, choices } = option
  const value = settings.options[name] ?? ''
  // The options of the other format are hidden, so they must not stay in effect.
  const set = (text: string): void => onChange(withOption(name === 'csv' ? NO_SETTINGS : settings, name, text))
  if (!choices)
    return (
      <label>
        {label}
        <input
          value={value}
          placeholder={placeholder}
          list={list}
          spellcheck={false}
          autocapitalize="off"
          onInput={(event) => set(event.currentTarget.value)}
        />
        {examples && <small>Example: {examples}</small>}
      </label>
    )
  return (
    <label>
      {label}
      <select value={value} onChange={(event) => set(event.currentTarget.value)}>
        {Object.entries(choices).map(([choice, text]) => (
          <option key={choice} value={choice}>
            {text}
          </option>
        ))}
      </select>
    </label>
  )
}

/** The options that are always visible. `table` is undefined for line protocol. */
export function MainOptions({ table, ...props }: Props & { table: Table | undefined }): JSX.Element {
  if (!table)
    return (
      <div class="options">
        <OptionControl {...props} option={PRECISION} />
      </div>
    )
  const hasMeasurementColumn = table.columns.some(({ role }) => role === 'measurement')
  return (
    <div class="options import-main">
      {!hasMeasurementColumn && (
        <OptionControl {...props} option={{ ...MEASUREMENT, placeholder: table.measurement }} />
      )}
      <OptionControl
        {...props}
        option={{ ...TIME_ZONE, placeholder: table.lacks_zone ? 'Choose one' : table.timezone }}
        list="import-zones"
      />
      <datalist id="import-zones">
        {[...new Set(['UTC', ...Intl.supportedValuesOf('timeZone')])].map((zone) => (
          <option key={zone} value={zone} />
        ))}
      </datalist>
    </div>
  )
}

export function AdvancedOptions({ isCsv, ...props }: Props & { isCsv: boolean }): JSX.Element {
  const options = isCsv ? ADVANCED_CSV_OPTIONS : ADVANCED_LINE_OPTIONS
  const inEffect = options.filter(({ name }) => props.settings.options[name]).map(({ label }) => label)
  return (
    <details>
      <summary>Advanced options{inEffect.length > 0 && ` (set: ${inEffect.join(', ')})`}</summary>
      <div class="options">
        {options.map((option) => (
          <OptionControl key={option.name} {...props} option={option} />
        ))}
      </div>
    </details>
  )
}

/** A message of the node, in which the fixes that it proposes are buttons. */
export function Advice({ message, settings, onChange }: Props & { message: string }): JSX.Element {
  return (
    <>
      {parseAdvice(message).map(({ text, isControl, apply }, index) => {
        if (!apply) return isControl ? <strong key={index}>{text}</strong> : text
        return (
          <button key={index} type="button" onClick={() => onChange(apply(settings))}>
            {text}
          </button>
        )
      })}
    </>
  )
}
