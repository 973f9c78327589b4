import type { JSX } from 'preact'
import type { PasswordInput } from '../admin/user-plans'

interface FieldProps<T> {
  label: string
  value: T
  onChange(value: T): void
}

interface TextProps extends FieldProps<string> {
  hint?: string
  /** Whether it gets the focus when its dialog opens. */
  isFirst?: boolean
  isPassword?: boolean
}

export function TextField({ label, value, onChange, hint, isFirst, isPassword }: TextProps): JSX.Element {
  return (
    <label>
      {label}
      <input
        {...(isPassword ? { type: 'password', autocomplete: 'new-password' } : { autocomplete: 'off' })}
        autocapitalize="off"
        spellcheck={false}
        autofocus={isFirst}
        value={value}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
      {hint && <small>{hint}</small>}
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
