/** A variable as its form shows it, and as it is stored. */
import { fluxString } from '../flux/syntax'
import { asList, asRecord, asText, type Variable } from './document'
import { isUsableName } from './queries/parameters'

export interface VariableForm {
  name: string
  /** A map comes only from a template. Its values stay as they are. */
  source: 'list' | 'tag' | 'flux' | 'map'
  /** One value on each line. */
  lines: string
  script: string
  database: string
  /** Empty for the default policy. */
  policy: string
  measurement: string
  tag: string
  /** The label that a viewer gets who has not chosen one. Empty for the first. */
  defaultLabel: string
}

/** InfluxDB has no variable for the values of a tag, so it is stored as a script. Without a start, that reads 30 days. */
function tagScript({ database, policy, measurement, tag }: VariableForm): string {
  const bucket = policy ? `${database}/${policy}` : database
  const source = `bucket: ${fluxString(bucket)}, measurement: ${fluxString(measurement)}, tag: ${fluxString(tag)}`
  return `import "influxdata/influxdb/schema"\nschema.measurementTagValues(${source}, start: 1970-01-01T00:00:00Z)`
}

const defaultLabelOf = (variable: Variable | undefined): string => asText(asList(variable?.selected)[0])

const valuesOf = ({ lines }: VariableForm): string[] => [...new Set(lines.split('\n').filter(Boolean))]

export function formOf(variable: Variable | undefined): VariableForm {
  const { database, policy, measurement, tag } = asRecord(variable?.tagSource)
  const form: VariableForm = {
    name: variable?.name ?? '',
    source: 'tag',
    lines: asList(variable?.values).join('\n'),
    script: asText(variable?.query),
    database: asText(database),
    policy: asText(policy),
    measurement: asText(measurement),
    tag: asText(tag),
    defaultLabel: defaultLabelOf(variable),
  }

  if (variable?.type === 'constant') return { ...form, source: 'list' }
  if (variable?.type === 'map') return { ...form, source: 'map' }
  return !variable || form.script === tagScript(form) ? form : { ...form, source: 'flux' }
}

/** Keeps the members of `stored` that the form does not know. */
export function variableOf(form: VariableForm, stored: Variable | undefined): Variable {
  const { name, source, script, database, policy, measurement, tag, defaultLabel } = form
  const named: Variable = { ...stored, name }
  if (defaultLabel !== defaultLabelOf(stored)) named.selected = defaultLabel ? [defaultLabel] : undefined
  if (source === 'map') return named

  const common = { ...named, values: undefined, query: undefined, language: undefined, tagSource: undefined }
  if (source === 'list') return { ...common, type: 'constant', values: valuesOf(form) }

  const queried = { ...common, type: 'query', language: 'flux' }
  if (source === 'flux') return { ...queried, query: script }
  return { ...queried, query: tagScript(form), tagSource: { database, policy: policy || undefined, measurement, tag } }
}

/** What keeps the form from being saved. A name from a template may stay, whatever it is. */
export function problemOf(form: VariableForm, stored: Variable | undefined, all: Variable[]): string | undefined {
  const { name, source } = form
  if (name !== stored?.name) {
    if (!/^[A-Za-z_]\w*$/.test(name))
      return 'Use only the letters A to Z, digits and _ in the name, and no digit first.'
    if (!isUsableName(name)) return `“${name}” stands for the time range. Choose another name.`
    if (all.some((other) => other.name === name)) return `There is a variable “${name}” already. Choose another name.`
  }

  if (source === 'list' && !form.lines.trim()) return 'Enter at least one value.'
  if (source === 'flux' && !form.script.trim()) return 'Enter a query.'
  if (source === 'tag' && !(form.measurement && form.tag)) return 'Choose a measurement and one of its tags.'

  // The values of a query change, so its default may be one that comes later.
  const hasFixedValues = source === 'list' || source === 'map'
  const labels = source === 'map' ? Object.keys(asRecord(stored?.values)) : valuesOf(form)
  if (form.defaultLabel && hasFixedValues && !labels.includes(form.defaultLabel)) {
    return `The default value “${form.defaultLabel}” is not among the values. Enter one of them, or none.`
  }
  return undefined
}
