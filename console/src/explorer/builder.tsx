import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { count } from '../format'
import { containing } from '../influxql/quote'
import { intervalOf, type Range } from '../influxql/range'
import { hasPassword } from '../influxql/statements'
import type { Language } from '../language'
import { typingRests, useLast, useLoaded } from '../loaded'
import { Problem } from '../parts/problem'
import { NAMES_MAX, tagValues } from '../server/schema'
import { zone, zoneName } from '../time/zone'
import { loadColumns, SCHEMA_POLL_MS, type Source, sourceText } from './lookup'
import {
  canHold,
  FUNCTIONS,
  filterCount,
  filterValues,
  filterVariables,
  HOLD_LIMITS,
  INTERVALS,
  type Selection,
  toggled,
  toggleField,
  toggleValue,
  toggleVariable,
} from './selection'

interface Props {
  source: Source
  selection: Selection
  /** The names of the variables that can stand for the value of a tag. */
  variables?: string[]
  onChange(selection: Selection): void
}

interface AggregationProps {
  language: Language
  /** It decides what the interval `auto` stands for. */
  range: Range
}

/** A shorter list of tag values needs no search field. */
const SEARCH_FROM = 12

/** The fields, tags, function and interval of the selected measurement. */
export function Builder({
  editedText,
  changeCount,
  language,
  range,
  ...props
}: Props & AggregationProps & { editedText?: string; changeCount: number }): JSX.Element {
  const { source, selection, onChange } = props
  const { value, error } = useLoaded(
    JSON.stringify([source, changeCount]),
    (signal) => loadColumns(source, signal),
    SCHEMA_POLL_MS,
  )
  // What the statement uses stays listed after it is dropped, so that it can be deselected.
  const fields = new Map([...(value?.fields ?? []), ...selection.fields].map((field) => [field.name, field]))
  const tags = new Set([...(value?.tags ?? []), ...selection.groupBy, ...selection.filters.map(({ tag }) => tag)])
  return (
    <div class="builder">
      {editedText && (
        <p class="note">
          A change here replaces the edited statement.{!hasPassword(editedText) && ' The history keeps it.'}
        </p>
      )}
      <Problem error={error} />
      <Aggregation {...props} language={language} range={range} />
      <fieldset>
        <legend>Fields</legend>
        {[...fields.values()].map((field) => (
          <label key={field.name}>
            <input
              type="checkbox"
              checked={selection.fields.some(({ name }) => name === field.name)}
              onChange={(): void => onChange(toggleField(selection, field))}
            />
            <span>{field.name}</span> <small>{field.type}</small>
          </label>
        ))}
      </fieldset>
      {tags.size > 0 && (
        <fieldset>
          <legend>Tags</legend>
          {[...tags].map((tag) => (
            <Tag key={tag} tag={tag} {...props} />
          ))}
        </fieldset>
      )}
    </div>
  )
}

function Aggregation({ selection, onChange, language, range }: Props & AggregationProps): JSX.Element {
  const isInfluxql = language === 'influxql'
  const functions = FUNCTIONS.filter((name) => isInfluxql || name !== 'increase')
  const intervalLabels: Record<string, string> = { auto: `auto (${intervalOf(range)})`, range: 'whole range' }
  const chooseFunction = (name: string): void => onChange({ ...selection, function: name as Selection['function'] })
  const chooseInterval = (interval: string): void =>
    onChange({ ...selection, interval: interval as Selection['interval'], timeZone: zoneName(zone.value) })
  const chooseHold = (chosen: string): void =>
    onChange({ ...selection, hold: HOLD_LIMITS.find((limit) => limit === chosen) })
  return (
    <div class="aggregation">
      <label>
        <small>Function</small>
        <select value={selection.function} onChange={(event): void => chooseFunction(event.currentTarget.value)}>
          {functions.map((name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
      </label>
      <label>
        <small>Interval</small>
        <select
          value={selection.interval}
          disabled={selection.function === 'none'}
          onChange={(event): void => chooseInterval(event.currentTarget.value)}
        >
          {INTERVALS.map((interval) => (
            <option key={interval} value={interval}>
              {intervalLabels[interval] ?? interval}
            </option>
          ))}
        </select>
      </label>
      {isInfluxql && (
        <label title="Each value lasts until the next point, but at most this long">
          <small>Hold values</small>
          <select
            value={selection.hold ?? 'off'}
            disabled={!canHold(selection)}
            onChange={(event): void => chooseHold(event.currentTarget.value)}
          >
            {['off', ...HOLD_LIMITS].map((limit) => (
              <option key={limit}>{limit}</option>
            ))}
          </select>
        </label>
      )}
    </div>
  )
}

function Tag({ source, tag, selection, variables = [], onChange }: Props & { tag: string }): JSX.Element {
  const selected = filterValues(selection, tag)
  const usedVariables = filterVariables(selection, tag)
  const offeredVariables = [...new Set([...variables, ...usedVariables])]
  const selectedCount = filterCount(selection, tag)
  const [isOpen, setOpen] = useState(selectedCount > 0)
  return (
    <>
      <div class="tag">
        <button type="button" class="branch" aria-expanded={isOpen} onClick={(): void => setOpen(!isOpen)}>
          <span>{tag}</span> {selectedCount > 0 && <small>{selectedCount} selected</small>}
        </button>
        <button
          type="button"
          class="group-by"
          aria-label={`Group by ${tag}`}
          aria-pressed={selection.groupBy.includes(tag)}
          onClick={(): void => onChange({ ...selection, groupBy: toggled(selection.groupBy, tag) })}
        >
          Group by
        </button>
      </div>
      {isOpen && offeredVariables.length > 0 && (
        <fieldset class="values" aria-label={`Variables for ${tag}`}>
          {offeredVariables.map((name) => (
            <label key={name}>
              <input
                type="checkbox"
                checked={usedVariables.includes(name)}
                onChange={(): void => onChange(toggleVariable(selection, tag, name))}
              />
              <span>${name}</span> <small>variable</small>
            </label>
          ))}
        </fieldset>
      )}
      {isOpen && (
        <TagValues
          source={source}
          tag={tag}
          selected={selected}
          onToggle={(value): void => onChange(toggleValue(selection, tag, value))}
        />
      )}
    </>
  )
}

interface TagValuesProps {
  source: Source
  tag: string
  selected: string[]
  onToggle(value: string): void
}

/** The stored values of a tag, each with a checkbox. */
export function TagValues({ source, tag, selected, onToggle }: TagValuesProps): JSX.Element {
  const [search, setSearch] = useState('')
  const { value: found = [], error } = useLast(
    useLoaded(search, async (signal) => {
      if (search) await typingRests()
      return tagValues(source.database, sourceText(source), tag, search && containing(search), signal)
    }),
  )
  const values = [...selected.filter((value) => !found.includes(value)), ...found]
  return (
    <fieldset class="values" aria-label={`Values of ${tag}`}>
      {(search || found.length >= SEARCH_FROM) && (
        <input
          type="search"
          aria-label={`Find a value of ${tag}`}
          placeholder="Contains"
          value={search}
          onInput={(event): void => setSearch(event.currentTarget.value)}
        />
      )}
      <Problem error={error} />
      {values.map((value) => (
        <label key={value}>
          <input type="checkbox" checked={selected.includes(value)} onChange={(): void => onToggle(value)} />
          <span>{value}</span>
        </label>
      ))}
      {found.length >= NAMES_MAX && <p class="note">The first {count(NAMES_MAX)} are shown. Search to find others.</p>}
    </fieldset>
  )
}
