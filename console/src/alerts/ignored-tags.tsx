import type { JSX } from 'preact'
import { toggled } from '../explorer/selection'
import { CheckField } from '../parts/form-fields'
import type { Definition, FieldsProps } from './definition'
import { stateTagsOf, suggestedTags } from './state-tags'

export const quotedNames = (names: string[]): string =>
  new Intl.ListFormat('en-GB').format(names.map((name) => `“${name}”`))

export function StateFilterWarning({ definition }: { definition: Definition }): JSX.Element | null {
  const states = stateTagsOf(definition.measurement)
  const filtered = definition.filters.map(({ tag }) => tag).filter((tag) => states.includes(tag))
  if (!filtered.length) return null
  return (
    <p class="verdict doubtful">
      Telegraf stores a state or a version in {quotedNames(filtered)}. When that changes, your filter can hide the new
      points, so the alert may never end, or never begin. Remove the filter, and compare a field instead.
    </p>
  )
}

function Suggestion({ tags, onAccept }: { tags: string[]; onAccept(): void }): JSX.Element {
  return (
    <div class="verdict doubtful">
      <p>
        Telegraf begins a new series whenever {quotedNames(tags)} {tags.length > 1 ? 'change' : 'changes'}. The old
        series gets no more points, so an alert on it does not end. If you ignore these tags, the series that fire now
        are reported once more, as GONE and as FIRING.
      </p>
      <p>
        <button type="button" onClick={onAccept}>
          Ignore these tags
        </button>
      </p>
    </div>
  )
}

interface Props extends FieldsProps {
  /** The tags that the measurement has. */
  tags: string[]
  /** A new alert needs no suggestion, because it begins with the suggested tags. */
  suggests: boolean
}

/** Chooses the tags that do not tell series apart. */
export function IgnoredTags({ tags, suggests, definition, onChange }: Props): JSX.Element | null {
  const { measurement, ignoredTags = [] } = definition
  const suggested = suggestedTags(measurement, tags)
  const missing = suggested.filter((tag) => !ignoredTags.includes(tag))
  const choices = new Set([...tags, ...suggested, ...ignoredTags])
  const change = (changed: string[]): void => onChange({ ...definition, ignoredTags: changed })
  if (!choices.size) return null

  return (
    <>
      <details>
        <summary>
          Ignored tags: <span class={ignoredTags.length ? undefined : 'faint'}>{ignoredTags.join(', ') || 'none'}</span>
        </summary>
        <fieldset class="values" aria-label="Ignored tags">
          <p class="note">
            Series that differ only in these tags count as one. This suits a tag whose values follow one another, such
            as a state or a version.
          </p>
          {[...choices].map((tag) => (
            <CheckField
              key={tag}
              label={tag}
              value={ignoredTags.includes(tag)}
              onChange={(): void => change(toggled(ignoredTags, tag))}
            />
          ))}
        </fieldset>
      </details>
      {suggests && missing.length > 0 && (
        <Suggestion tags={missing} onAccept={(): void => change([...ignoredTags, ...missing])} />
      )}
    </>
  )
}
