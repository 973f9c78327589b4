import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { type Columns, loadColumns, type Source, searchSources } from '../explorer/lookup'
import { type Loaded, typingRests, useLast, useLoaded } from '../loaded'
import { SelectField, TextField } from '../parts/form-fields'
import { Problem } from '../parts/problem'
import { useAccess } from '../server/access'
import type { Definition, FieldsProps } from './definition'
import { IgnoredTags, StateFilterWarning } from './ignored-tags'
import { probeAdvice, RESULT_FIELD } from './probes'
import { TagFilter } from './tag-filter'

const sourceKey = ({ measurement, policy }: Source): string => JSON.stringify([measurement, policy])

const sourceLabel = ({ measurement, policy }: Source): string => (policy ? `${measurement} (${policy})` : measurement)

const withSource = (definition: Definition, source: Source): Definition => ({
  ...definition,
  ...source,
  field: '',
  filters: [],
  ignoredTags: undefined,
})

function MeasurementSelect({ definition, onChange }: FieldsProps): JSX.Element {
  const { database } = definition
  const [search, setSearch] = useState('')
  const { value, error } = useLast(
    useLoaded(JSON.stringify([database, search]), async (signal) => {
      if (search) await typingRests()
      return database ? searchSources(database, search, signal) : undefined
    }),
  )
  const found = value?.sources.filter((source) => source.database === database) ?? []
  const choose = (key: string): void => {
    const source = found.find((candidate) => sourceKey(candidate) === key)
    if (source) onChange(withSource(definition, source))
  }

  return (
    <>
      {(search || value?.isCut) && <TextField label="Find a measurement" value={search} onChange={setSearch} />}
      <SelectField
        label="Measurement"
        value={sourceKey(definition)}
        unlistedLabel={definition.measurement ? sourceLabel(definition) : 'Choose…'}
        options={found.map((source) => [sourceKey(source), sourceLabel(source)])}
        onChange={choose}
      />
      <Problem error={error} />
    </>
  )
}

function ProbeAdvice({ definition }: { definition: Definition }): JSX.Element | null {
  const advice = probeAdvice(definition.measurement)
  if (!advice) return null
  return <p class={definition.field === RESULT_FIELD ? 'note' : 'verdict doubtful'}>{advice}</p>
}

export function useColumns(source: Source): Loaded<Columns | undefined> {
  return useLoaded(JSON.stringify([source.database, sourceKey(source)]), async (signal) =>
    source.measurement ? loadColumns(source, signal) : undefined,
  )
}

/** The database, the measurement, the field and the values of tags. */
export function SourceFields({
  columns,
  isNew,
  ...props
}: FieldsProps & { columns: Loaded<Columns | undefined>; isNew: boolean }): JSX.Element {
  const { definition, onChange } = props
  const { database, field, filters } = definition
  const databases = useAccess().databases.filter(({ read }) => read)
  const fields = columns.value?.fields ?? []
  const tags = new Set([...(columns.value?.tags ?? []), ...filters.map(({ tag }) => tag)])
  return (
    <fieldset>
      <legend>Watch</legend>
      <div class="row">
        <SelectField
          label="Database"
          value={database}
          options={databases.map(({ name }) => [name, name])}
          onChange={(name): void => onChange(withSource(definition, { database: name, policy: '', measurement: '' }))}
        />
        <MeasurementSelect {...props} />
        <SelectField
          label="Field"
          value={field}
          options={fields.map(({ name }) => [name, name])}
          onChange={(name): void => onChange({ ...definition, field: name })}
        />
      </div>
      <Problem error={columns.error} />
      <ProbeAdvice definition={definition} />
      {[...tags].map((tag) => (
        <TagFilter key={database + sourceKey(definition) + tag} tag={tag} {...props} />
      ))}
      <StateFilterWarning definition={definition} />
      {columns.value && <IgnoredTags tags={columns.value.tags} suggests={!isNew} {...props} />}
    </fieldset>
  )
}
