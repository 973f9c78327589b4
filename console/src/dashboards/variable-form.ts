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
  measurement: string
  tag: string
}

/** InfluxDB has no variable for the values of a tag, so it is stored as a script. Without a start, that reads 30 days. */
function tagScript({ database, measurement, tag }: VariableForm): string {
  const source = `bucket: ${fluxString(database)}, measurement: ${fluxString(measurement)}, tag: ${fluxString(tag)}`
  return `import "influxdata/influxdb/schema"\nschema.measurementTagValues(${source}, start: 1970-01-01T00:00:00Z)`
}

export function formOf(variable: Variable | undefined): VariableForm {
  const { database, measurement, tag } = asRecord(variable?.tagSource)
  const form: VariableForm = {
    name: variable?.name ?? '',
    source: 'tag',
    lines: asList(variable?.values).join('\n'),
    script: asText(variable?.query),
    database: asText(database),
    measurement: asText(measurement),
    tag: asText(tag),
  }

  if (variable?.type === 'constant') return { ...form, source: 'list' }
  if (variable?.type === 'map') return { ...form, source: 'map' }
  return !variable || form.script === tagScript(form) ? form : { ...form, source: 'flux' }
}

/** Keeps the members of `stored` that the form does not know. */
export function variableOf(form: VariableForm, stored: Variable | undefined): Variable {
  const { name, source, lines, script, database, measurement, tag } = form
  if (source === 'map') return { ...stored, name }

  const common = { ...stored, name, values: undefined, query: undefined, language: undefined, tagSource: undefined }
  if (source === 'list') return { ...common, type: 'constant', values: [...new Set(lines.split('\n').filter(Boolean))] }

  const queried = { ...common, type: 'query', language: 'flux' }
  if (source === 'flux') return { ...queried, query: script }
  return { ...queried, query: tagScript(form), tagSource: { database, measurement, tag } }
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
  return undefined
}
