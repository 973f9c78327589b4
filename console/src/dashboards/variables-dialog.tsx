/** Adds, changes and removes the variables of a dashboard. */
import type { JSX } from 'preact'
import { useId, useState } from 'preact/hooks'
import { source } from '../influxql/quote'
import { useLoaded } from '../loaded'
import { Editor } from '../parts/editor'
import { SelectField, TextField } from '../parts/form-fields'
import { Modal } from '../parts/modal'
import { Problem } from '../parts/problem'
import { useDatabase } from '../parts/target'
import { DASHBOARDS_DATABASE } from '../server/access'
import { fluxChoicesAt } from '../server/flux-choices'
import { loadPolicies } from '../server/policies'
import { measurements, tags } from '../server/schema'
import type { Dashboard, Variable } from './document'
import { formOf, problemOf, type VariableForm, variableOf } from './variable-form'
import { withChangedVariable } from './variable-names'

const SOURCES: [VariableForm['source'], string][] = [
  ['tag', 'The values of a tag'],
  ['list', 'A list'],
  ['flux', 'A Flux query'],
]

interface FieldsProps {
  form: VariableForm
  databases: string[]
  onChange(change: Partial<VariableForm>): void
}

const asOptions = (names: string[] = []): [string, string][] => names.map((name) => [name, name])

function TagFields({ form: { database, policy, measurement, tag }, databases, onChange }: FieldsProps): JSX.Element {
  const listId = useId()
  const key = JSON.stringify([database, policy, measurement])
  const policies = useLoaded(database, async (signal) => (database ? loadPolicies(database, signal) : []))
  const found = useLoaded(key, (signal) => measurements(database, measurement, signal))
  const tagNames = useLoaded(key, async (signal) =>
    measurement ? tags(database, source(measurement, policy), signal) : [],
  )

  return (
    <>
      <SelectField
        label="Database"
        value={database}
        options={asOptions(databases.filter((name) => name !== DASHBOARDS_DATABASE))}
        onChange={(database) => onChange({ database, policy: '', measurement: '', tag: '' })}
      />
      <SelectField
        label="Retention policy"
        value={policy}
        options={[['', 'The default policy'], ...asOptions(policies.value?.map(({ name }) => name))]}
        onChange={(policy) => onChange({ policy })}
      />
      <label>
        Measurement
        <input
          list={listId}
          value={measurement}
          onInput={(event) => onChange({ measurement: event.currentTarget.value, tag: '' })}
        />
      </label>
      <datalist id={listId}>
        {found.value?.map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
      <SelectField label="Tag" value={tag} options={asOptions(tagNames.value)} onChange={(tag) => onChange({ tag })} />
      <Problem error={policies.error ?? found.error ?? tagNames.error} />
    </>
  )
}

function Form(props: {
  stored?: Variable
  all: Variable[]
  onSave(variable: Variable): void
  onCancel(): void
}): JSX.Element {
  const { stored, all, onSave, onCancel } = props
  const [typed, setTyped] = useState(() => formOf(stored))
  const [error, setError] = useState<Error>()
  const { database, databases } = useDatabase(typed.database)
  const form = { ...typed, database }

  const change = (members: Partial<VariableForm>): void => setTyped({ ...form, ...members })
  const submit = (event?: Event): void => {
    event?.preventDefault()
    const problem = problemOf(form, stored, all)
    if (problem) setError(new Error(problem))
    else onSave(variableOf(form, stored))
  }

  const usage = `Queries use it as $${form.name || 'name'}, or as v.${form.name || 'name'} in Flux.`
  const hint = stored && stored.name !== form.name ? `${usage} Saving renames it in this dashboard’s queries.` : usage
  return (
    <form class="stack" onSubmit={submit}>
      <TextField label="Name" isFirst hint={hint} value={form.name} onChange={(name) => change({ name })} />
      <SelectField
        label="Values from"
        value={form.source}
        options={SOURCES}
        unlistedLabel="The template’s map"
        onChange={(source) => change({ source: source as VariableForm['source'] })}
      />
      {form.source === 'tag' && <TagFields form={form} databases={databases} onChange={change} />}
      {form.source === 'list' && (
        <label>
          One value on each line
          <textarea rows={6} value={form.lines} onInput={(event) => change({ lines: event.currentTarget.value })} />
        </label>
      )}
      {form.source === 'flux' && (
        <Editor
          text={form.script}
          label="Query"
          language="flux"
          placeholder="A query that has the values in its column _value"
          onChange={(script) => change({ script })}
          onRun={submit}
          choicesAt={fluxChoicesAt}
        />
      )}
      <TextField
        label="Default value"
        placeholder="The first value"
        hint="Whoever has not chosen a value yet gets this one."
        value={form.defaultLabel}
        onChange={(defaultLabel) => change({ defaultLabel })}
      />
      <Problem error={error} />
      <footer>
        <button type="button" onClick={onCancel}>
          Cancel
        </button>
        <button type="submit" class="primary">
          Save
        </button>
      </footer>
    </form>
  )
}

interface Props {
  dashboard: Dashboard
  onChange(change: Partial<Pick<Dashboard, 'charts' | 'variables'>>): void
  onClose(): void
}

export function VariablesDialog({ dashboard, onChange, onClose }: Props): JSX.Element {
  const { variables } = dashboard
  const [edited, setEdited] = useState<{ stored?: Variable }>()
  const [removed, setRemoved] = useState<Variable>()

  const save = (variable: Variable): void => {
    const stored = edited?.stored
    onChange(stored ? withChangedVariable(dashboard, stored, variable) : { variables: [...variables, variable] })
    setEdited(undefined)
  }
  const remove = (variable: Variable): void => {
    onChange({ variables: variables.filter((other) => other !== variable) })
    setRemoved(variable)
  }

  // Each step is a dialog of its own, so that its first control gets the keyboard focus.
  if (edited) {
    return (
      <Modal key="form" title={edited.stored ? 'Change the variable' : 'New variable'} onClose={onClose}>
        <Form stored={edited.stored} all={variables} onSave={save} onCancel={() => setEdited(undefined)} />
      </Modal>
    )
  }

  return (
    <Modal key="list" title="Variables" onClose={onClose}>
      <div class="stack">
        <p class="note">A variable gets its list above the cells as soon as a cell uses it.</p>
        {variables.map((variable) => (
          <p key={variable.name} class="tools variable-entry">
            <code>{variable.name}</code>
            <button
              type="button"
              aria-label={`Change ${variable.name}`}
              onClick={() => setEdited({ stored: variable })}
            >
              Change…
            </button>
            <button type="button" aria-label={`Remove ${variable.name}`} onClick={() => remove(variable)}>
              Remove
            </button>
          </p>
        ))}
        {removed && !variables.some(({ name }) => name === removed.name) && (
          <p class="tools" role="status">
            The variable “{removed.name}” was removed.
            <button type="button" onClick={() => save(removed)}>
              Undo
            </button>
          </p>
        )}
      </div>
      <footer>
        <button type="button" onClick={() => setEdited({})}>
          New variable…
        </button>
        <button type="button" class="primary" onClick={onClose}>
          Done
        </button>
      </footer>
    </Modal>
  )
}
