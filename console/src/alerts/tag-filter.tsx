import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { TagValues } from '../explorer/builder'
import { toggled } from '../explorer/selection'
import { SelectField, TextField } from '../parts/form-fields'
import type { FieldsProps } from './definition'
import { choiceText, type Filter, filterOf, withFilter } from './filters'

const KINDS = ['these values', 'all but these values', 'a pattern', 'all but a pattern']

const kindOf = (filter: Filter): string =>
  `${filter.isExclusion ? 'all but ' : ''}${'pattern' in filter ? 'a pattern' : 'these values'}`

/** Keeps the values or the pattern if the new kind has a use for them. */
function withKind(filter: Filter, kind: string): Filter {
  const { tag } = filter
  const isExclusion = kind.startsWith('all but')
  if (kind.endsWith('pattern')) return { tag, isExclusion, pattern: 'pattern' in filter ? filter.pattern : '' }
  return { tag, isExclusion, values: 'values' in filter ? filter.values : [] }
}

/** Chooses series by one tag. */
export function TagFilter({ tag, definition, onChange }: FieldsProps & { tag: string }): JSX.Element {
  const [isOpen, setOpen] = useState(false)
  // A definition has no filter until that has a value or a pattern, so the kind must be remembered here.
  const [chosenKind, setChosenKind] = useState('these values')
  const stored = filterOf(definition.filters, tag)
  const filter = stored ?? withKind({ tag, isExclusion: false, values: [] }, chosenKind)
  const change = (changed: Filter): void => {
    setChosenKind(kindOf(changed))
    onChange({ ...definition, filters: withFilter(definition.filters, changed) })
  }

  return (
    <details onToggle={(event): void => setOpen(event.currentTarget.open)}>
      <summary>
        {tag}: <span class={stored ? undefined : 'faint'}>{stored ? choiceText(stored) : 'any'}</span>
      </summary>
      {isOpen && (
        <fieldset class="row tag-filter" aria-label={`Filter of ${tag}`}>
          <SelectField
            label="Watch"
            value={kindOf(filter)}
            options={KINDS.map((kind) => [kind, kind])}
            onChange={(kind): void => change(withKind(filter, kind))}
          />
          {'pattern' in filter ? (
            <TextField
              label="Pattern"
              hint="a regular expression, such as ^web, or (?i)battery for upper and lower case"
              value={filter.pattern}
              onChange={(pattern): void => change({ ...filter, pattern })}
            />
          ) : (
            <TagValues
              source={definition}
              tag={tag}
              selected={filter.values}
              onToggle={(value): void => change({ ...filter, values: toggled(filter.values, value) })}
            />
          )}
        </fieldset>
      )}
    </details>
  )
}
