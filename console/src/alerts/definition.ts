/** What the form of an alert holds, and which of its values are wrong. */
import { sumDuration } from '../admin/durations'
import type { Columns, Source } from '../explorer/lookup'
import { isNumeric } from '../explorer/selection'
import type { Field } from '../server/schema'
import { type Filter, filterProblem, filterText } from './filters'
import { isProbe, RESULT_FIELD } from './probes'
import { RECEIVERS, type Receiver } from './receivers'
import { suggestedTags } from './state-tags'

/** Each comparison with its operator in Flux. */
export const OPERATORS = { above: '>', below: '<', is: '==', 'is not': '!=' } as const

export type Condition = keyof typeof OPERATORS | 'silent'
export type ValueType = 'number' | 'boolean' | 'text'

/** The points that an alert reads. */
export interface Watched extends Source {
  field: string
  filters: Filter[]
}

/** The durations are text such as `5m`. */
export interface Definition extends Watched {
  /** If it is empty, the condition names the alert. */
  name: string
  /** Series that differ only in these tags count as one. They are missing until the measurement's tags are known. */
  ignoredTags?: string[]
  condition: Condition
  /** What the field is compared with, as it was typed. */
  value: string
  valueType: ValueType
  atLeast: string
  calm: string
  forget: string
  every: string
  /** How long each run waits for late points. */
  offset: string
  receiver?: Receiver
}

/** What each group of the form's fields gets. */
export interface FieldsProps {
  definition: Definition
  onChange(definition: Definition): void
}

/** The defaults of the package `hyperbytedb/alert`. A script leaves these arguments out. */
export const DEFAULTS = { atLeast: '0s', calm: '5m', forget: '7d' } as const

const NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?$/
const DURATION = /^((0|[1-9]\d*)[smhdw])+$/

export const newDefinition = (watched: Watched): Definition => ({
  ...watched,
  ...DEFAULTS,
  name: '',
  condition: 'above',
  value: '',
  valueType: 'number',
  every: '1m',
  // Agents send in batches, so the points of a minute arrive a little after it.
  offset: '10s',
})

export const conditionsFor = (type: ValueType): Condition[] =>
  type === 'number' ? ['above', 'below', 'is', 'is not', 'silent'] : ['is', 'is not', 'silent']

function valueTypeOf(field: Field): ValueType {
  if (isNumeric(field)) return 'number'
  return field.type.startsWith('boolean') ? 'boolean' : 'text'
}

/** Watches a field. A comparison that was meant for another type of value starts anew. */
function withField(definition: Definition, field: Field): Definition {
  const valueType = valueTypeOf(field)
  if (valueType === definition.valueType) return { ...definition, field: field.name }

  const firstCondition = valueType === 'number' ? 'above' : 'is'
  return {
    ...definition,
    field: field.name,
    valueType,
    condition: definition.condition === 'silent' ? 'silent' : firstCondition,
    value: valueType === 'boolean' ? 'true' : '',
  }
}

/** The field that a new alert begins with. Home Assistant also stores the digits of a sensor's name as a number. */
function presetField(measurement: string, fields: Field[]): Field | undefined {
  const preferred = isProbe(measurement) ? RESULT_FIELD : 'value'
  return fields.find(({ name }) => name === preferred) ?? fields.find(isNumeric) ?? fields[0]
}

/**
 * Fits a definition to the fields of its measurement, because neither a link nor a script tells the type of a field. Only
 * a new alert gives up a field that does not exist.
 */
export function fitToFields(definition: Definition, fields: Field[], isNew: boolean): Definition {
  const preset = isNew || !definition.field ? presetField(definition.measurement, fields) : undefined
  const field = fields.find(({ name }) => name === definition.field) ?? preset
  return field ? withField(definition, field) : definition
}

/** A chart's query can also compare a field with a text, which looks like a filter but is none. */
export const isOnField = ({ tag }: Filter, { fields, tags }: Columns): boolean =>
  !tags.includes(tag) && fields.some(({ name }) => name === tag)

/** Fits a definition to its measurement, once the columns of that are known. */
export function fitToColumns(definition: Definition, columns: Columns, isNew: boolean): Definition {
  const filters = definition.filters.filter((filter) => !isNew || !isOnField(filter, columns))
  const ignoredTags = definition.ignoredTags ?? suggestedTags(definition.measurement, columns.tags)
  return { ...fitToFields(definition, columns.fields, isNew), filters, ignoredTags }
}

/** Every series is silent for `0s`, so that condition gets a longer time. */
export function withCondition(definition: Definition, condition: Condition): Definition {
  const needsTime = condition === 'silent' && definition.atLeast === DEFAULTS.atLeast
  return { ...definition, condition, atLeast: needsTime ? '5m' : definition.atLeast }
}

export const isDuration = (text: string): boolean => DURATION.test(text)

/** The number that the field is compared with, once it is a valid one. */
export const thresholdOf = ({ condition, value, valueType }: Definition): number | undefined =>
  condition !== 'silent' && valueType === 'number' && NUMBER.test(value) ? Number(value) : undefined

/** Such as `is above 30` or `is silent for 5m`. */
export function conditionText({ condition, value, valueType, atLeast }: Definition): string {
  if (condition === 'silent') return `is silent for ${atLeast}`

  const verb = condition.startsWith('is') ? condition : `is ${condition}`
  return `${verb} ${valueType === 'text' ? `“${value}”` : value}`
}

export const nameOf = (definition: Definition): string =>
  definition.name.trim() ? definition.name : `${definition.field} ${conditionText(definition)}`

/** The whole alert in one line. */
export function summaryOf(definition: Definition): string {
  const { measurement, field, filters, condition, atLeast, receiver } = definition
  const lasts = condition !== 'silent' && atLeast !== DEFAULTS.atLeast
  return [
    `${measurement} ${field} ${conditionText(definition)}${lasts ? ` for ${atLeast}` : ''}`,
    ...filters.map(filterText),
    receiver ? `to ${RECEIVERS[receiver.kind].label}` : 'no receiver',
  ].join(' · ')
}

/** What is wrong with the condition, if anything. */
export function conditionProblem(definition: Definition): string | undefined {
  const { condition, valueType, atLeast } = definition
  if (!isDuration(atLeast)) return '“For at least” needs a duration such as 0s, 5m or 1h30m.'
  if (condition === 'silent') return sumDuration(atLeast) > 0 ? undefined : '“For at least” must be longer than 0s.'

  const lacksNumber = valueType === 'number' && thresholdOf(definition) === undefined
  return lacksNumber ? 'Enter a value such as 30 or -0.5.' : undefined
}

function timingProblem({ condition, calm, forget, every, offset }: Definition): string | undefined {
  const isPositive = (text: string): boolean => isDuration(text) && sumDuration(text) > 0
  if (!isPositive(every)) return '“Check every” needs a duration such as 10s or 1m.'
  if (!isDuration(offset)) return '“Offset” needs a duration such as 10s or 15m.'
  if (!isPositive(forget)) return '“Forget after” needs a duration such as 12h or 7d.'
  if (condition === 'silent') return undefined

  if (!isPositive(calm)) return '“Calm for” needs a duration such as 5m.'
  const missesPoints = sumDuration(every) > sumDuration(calm)
  return missesPoints ? '“Check every” must be at most “Calm for”, or the alert would miss spikes.' : undefined
}

export const filtersProblem = ({ filters }: Watched): string | undefined => filters.map(filterProblem).find(Boolean)

/** The first reason why the definition makes no script. */
export function definitionProblem(definition: Definition): string | undefined {
  if (!definition.measurement || !definition.field) return 'Choose a measurement and a field.'
  return filtersProblem(definition) ?? conditionProblem(definition) ?? timingProblem(definition)
}
