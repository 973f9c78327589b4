import type { JSX } from 'preact'
import type { PasswordInput } from '../admin/user-plans'

interface FieldProps<T> {
  label: string
  value: T
  onChange(value: T): void
}

interface TextProps extends FieldProps<string> {
  hint?: string
  placeholder?: string
  /** Whether it gets the focus when its dialog opens. */
  isFirst?: boolean
  isPassword?: boolean
}

export function TextField({ label, value, onChange, hint, placeholder, isFirst, isPassword }: TextProps): JSX.Element {
  return (
    <label>
      {label}
      <input
        {...(isPassword ? { type: 'password', autocomplete: 'new-password' } : { autocomplete: 'off' })}
        autocapitalize="off"
        spellcheck={false}
        autofocus={isFirst}
        placeholder={placeholder}
        value={value}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
      {hint && <small>{hint}</small>}
    </label>
  )
}

interface SelectProps extends FieldProps<string> {
  options: [value: string, label: string][]
  /** What stands for the value if it is not among the options. By default, that is the value itself. */
  unlistedLabel?: string
}

export function SelectField({ label, value, onChange, options, unlistedLabel = value }: SelectProps): JSX.Element {
  const isListed = options.some(([option]) => option === value)
  return (
    <label>
      {label}
      <select value={value} onChange={(event) => onChange(event.currentTarget.value)}>
        {(isListed ? options : [[value, unlistedLabel], ...options]).map(([option, text]) => (
          <option key={option} value={option}>
            {text}
          </option>
        ))}
      </select>
    </label>
  )
}

export function CheckField({ label, value, onChange }: FieldProps<boolean>): JSX.Element {
  return (
    <label class="check">
      <input type="checkbox" checked={value} onInput={(event) => onChange(event.currentTarget.checked)} /> {label}
    </label>
  )
}

export const NO_PASSWORD: PasswordInput = { password: '', repeated: '' }

export function PasswordFields({
  value,
  onChange,
  isFirst,
}: Omit<FieldProps<PasswordInput>, 'label'> & { isFirst?: boolean }): JSX.Element {
  return (
    <>
      <TextField
        label="Password"
        isPassword
        isFirst={isFirst}
        value={value.password}
        onChange={(password) => onChange({ ...value, password })}
      />
      <TextField
        label="Repeat password"
        isPassword
        value={value.repeated}
        onChange={(repeated) => onChange({ ...value, repeated })}
      />
    </>
  )
}
