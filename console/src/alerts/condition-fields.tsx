import type { JSX } from 'preact'
import { SelectField, TextField } from '../parts/form-fields'
import { type Condition, conditionsFor, type FieldsProps, withCondition } from './definition'

function ValueField({ definition, onChange }: FieldsProps): JSX.Element {
  const { value, valueType } = definition
  const change = (typed: string): void =>
    onChange({ ...definition, value: valueType === 'number' ? typed.trim() : typed })
  if (valueType !== 'boolean') return <TextField label="Value" value={value} onChange={change} />

  const options = ['true', 'false'].map((text): [string, string] => [text, text])
  return <SelectField label="Value" value={value} options={options} onChange={change} />
}

interface DurationProps extends FieldsProps {
  label: string
  member: 'atLeast' | 'calm' | 'forget' | 'every' | 'offset'
  hint?: string
}

function DurationField({ label, member, hint, definition, onChange }: DurationProps): JSX.Element {
  const change = (typed: string): void => onChange({ ...definition, [member]: typed.replaceAll(' ', '') })
  return <TextField label={label} hint={hint} value={definition[member]} onChange={change} />
}

/** `hasOtherType` says that the stored comparison does not fit the type that the field has now. */
export function ConditionFields({ hasOtherType, ...props }: FieldsProps & { hasOtherType: boolean }): JSX.Element {
  const { definition, onChange } = props
  const isSilent = definition.condition === 'silent'
  return (
    <fieldset>
      <legend>Fire when</legend>
      {hasOtherType && (
        <p class="verdict doubtful">The stored condition does not fit the type of this field. Enter a new one.</p>
      )}
      <div class="row">
        <SelectField
          label="Condition"
          value={definition.condition}
          options={conditionsFor(definition.valueType).map((condition) => [condition, condition])}
          onChange={(condition): void => onChange(withCondition(definition, condition as Condition))}
        />
        {!isSilent && <ValueField {...props} />}
        <DurationField label="For at least" member="atLeast" {...props} />
      </div>
      {!isSilent && <p class="note">The alert compares single points of each series, not their mean.</p>}
      <details>
        <summary>Timing</summary>
        <div class="row pairs">
          <DurationField label="Check every" member="every" {...props} />
          <DurationField
            label="Offset"
            member="offset"
            hint="waits for late points, and delays every message"
            {...props}
          />
          {!isSilent && <DurationField label="Calm for" member="calm" hint="before it ends" {...props} />}
          <DurationField label="Forget after" member="forget" hint="without points" {...props} />
        </div>
      </details>
    </fieldset>
  )
}
