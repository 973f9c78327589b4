/** Writes the script of an alert, and reads it back. The script is all that is stored. */
import type { Source } from '../explorer/lookup'
import { toggleFilter } from '../explorer/selection'
import { beginsArgument, enclosingBrackets, follows, importsOf, isPlainString, significantTokens } from '../flux/script'
import { fluxString } from '../flux/syntax'
import { type Token, tokens, unquote } from '../influxql/tokens'
import {
  type Condition,
  DEFAULTS,
  type Definition,
  definitionProblem,
  nameOf,
  OPERATORS,
  type Watched,
} from './definition'
import { isReceiverKind, type Receiver } from './receivers'

const PACKAGE = 'hyperbytedb/alert'
/** Where the package stores the state, unless a script names another bucket. */
export const STATE_BUCKET = 'alerts'
/** Agents send in batches, so the points of a minute arrive a little after it. */
const OFFSET = '10s'

export const bucketName = ({ database, policy }: Omit<Source, 'measurement'>): string =>
  policy ? `${database}/${policy}` : database

/** The name of a database has no slash. */
export function splitBucket(bucket: string): Omit<Source, 'measurement'> {
  const [database = '', policy = ''] = bucket.split(/\/(.*)/s)
  return { database, policy }
}

function receiverCall({ kind, secret, chat }: Receiver): string {
  return `alert.${kind}(secret: ${fluxString(secret)}${kind === 'telegram' ? `, chat: ${fluxString(chat)}` : ''})`
}

function tagCondition({ filters }: Watched): string {
  const conditions = filters.map(({ tag, values }) => {
    const choices = values.map((value) => `r[${fluxString(tag)}] == ${fluxString(value)}`).join(' or ')
    return values.length > 1 && filters.length > 1 ? `(${choices})` : choices
  })
  return conditions.join(' and ')
}

export function alertScript(definition: Definition): string {
  const { measurement, field, filters, condition, value, valueType, atLeast, calm, forget, every, receiver } =
    definition
  const isSilent = condition === 'silent'
  const literal = valueType === 'text' ? fluxString(value) : value
  const parameters = [
    `bucket: ${fluxString(bucketName(definition))}`,
    `measurement: ${fluxString(measurement)}`,
    `field: ${fluxString(field)}`,
    filters.length > 0 && `where: (r) => ${tagCondition(definition)}`,
    !isSilent && `fn: (r) => r._value ${OPERATORS[condition]} ${literal}`,
    atLeast !== DEFAULTS.atLeast && `atLeast: ${atLeast}`,
    !isSilent && calm !== DEFAULTS.calm && `calm: ${calm}`,
    forget !== DEFAULTS.forget && `forget: ${forget}`,
    receiver && `send: ${receiverCall(receiver)}`,
  ]
  return `import "${PACKAGE}"

option task = {name: ${fluxString(nameOf(definition))}, every: ${every}, offset: ${OFFSET}}

alert.${isSilent ? 'silent' : 'when'}(
  ${parameters.filter(Boolean).join(',\n  ')}
)
`
}

/** A task that is never due. A requested run sends one message. */
export const testScript = (receiver: Receiver): string => `import "${PACKAGE}"

option task = {name: "Test of a receiver", every: 100y}

alert.test(send: ${receiverCall(receiver)})
`

/** The token after the first occurrence of these texts. */
const after = (all: Token[], ...texts: string[]): Token | undefined =>
  all.find((_, index) => follows(all, index, ...texts))

function argument(all: Token[], name: string): string | undefined {
  const token = after(all, name, ':')
  return token && unquote(token)
}

function readFilters(all: Token[]): Watched['filters'] {
  let found: Pick<Watched, 'filters'> = { filters: [] }
  for (const [index, value] of all.entries()) {
    const tag = all[index - 4]
    if (tag && follows(all, index, ']', '=', '=') && unquote(value))
      found = toggleFilter(found, unquote(tag), unquote(value))
  }
  return found.filters
}

function readComparison(all: Token[]): Pick<Definition, 'condition' | 'value' | 'valueType'> {
  for (const [name, operator] of Object.entries(OPERATORS)) {
    const literal = after(all, '_value', ...operator)
    if (!literal) continue

    const condition = name as Condition
    if (literal.kind === 'string') return { condition, value: unquote(literal), valueType: 'text' }
    if (['true', 'false'].includes(literal.text)) return { condition, value: literal.text, valueType: 'boolean' }

    const digits = literal.text === '-' ? (after(all, '_value', ...operator, '-')?.text ?? '') : ''
    return { condition, value: literal.text + digits, valueType: 'number' }
  }
  return { condition: 'silent', value: '', valueType: 'number' }
}

function readReceiver(all: Token[]): Receiver | undefined {
  const kind = after(all, 'send', ':', 'alert', '.')?.text ?? ''
  if (!isReceiverKind(kind)) return undefined
  return { kind, secret: argument(all, 'secret') ?? '', chat: argument(all, 'chat') ?? '' }
}

/** Comments count, because saving the form would lose them. */
const withoutSpace = (script: string): string =>
  JSON.stringify(tokens(script, 'flux').flatMap(({ kind, text }) => (kind === 'space' ? [] : [text])))

/**
 * The definition of a script that the form could have written. The reading is loose, and is then checked by writing the
 * script again, so the form never drops a part that it does not understand.
 */
export function readDefinition(script: string): Definition | undefined {
  const all = significantTokens(script)
  const definition: Definition = {
    name: argument(all, 'name') ?? '',
    ...splitBucket(argument(all, 'bucket') ?? ''),
    measurement: argument(all, 'measurement') ?? '',
    field: argument(all, 'field') ?? '',
    filters: readFilters(all),
    ...readComparison(all),
    atLeast: argument(all, 'atLeast') ?? DEFAULTS.atLeast,
    calm: argument(all, 'calm') ?? DEFAULTS.calm,
    forget: argument(all, 'forget') ?? DEFAULTS.forget,
    every: argument(all, 'every') ?? '',
    receiver: readReceiver(all),
  }
  if (definitionProblem(definition) || withoutSpace(alertScript(definition)) !== withoutSpace(script)) return undefined

  // A name that the form made up goes on following the condition.
  const unnamed = { ...definition, name: '' }
  return nameOf(unnamed) === definition.name ? unnamed : definition
}

/** What the Alerts page must know of any script that is an alert. */
export interface AlertCall {
  /** It is missing if the script computes the name. */
  stateBucket?: string
  hasReceiver: boolean
}

export function readAlertCall(script: string): AlertCall | undefined {
  if (!script.includes(PACKAGE)) return undefined

  const all = significantTokens(script)
  const imports = importsOf(all)
  const isAlertFunction = (index: number): boolean =>
    ['when', 'silent'].includes(all[index]?.text ?? '') &&
    follows(all, index, '.') &&
    imports.get(all[index - 2]?.text ?? '') === PACKAGE
  if (!all.some((_, index) => isAlertFunction(index))) return undefined

  const brackets = enclosingBrackets(all)
  const isInCall = (index: number): boolean => isAlertFunction((brackets[index]?.open ?? 0) - 1)
  // The script may give the function another name, and call that.
  if (!all.some((_, index) => isInCall(index))) return { hasReceiver: true }

  const parameter = (name: string): number =>
    all.findIndex(({ text }, index) => text === name && beginsArgument(all, index) && isInCall(index))
  const hasReceiver = parameter('send') >= 0
  const state = parameter('state')
  if (state < 0) return { stateBucket: STATE_BUCKET, hasReceiver }

  const [colon, value, end] = all.slice(state + 1)
  const isLiteral = colon?.text === ':' && isPlainString(value) && [',', ')'].includes(end?.text ?? '')
  return { stateBucket: value && isLiteral ? unquote(value) : undefined, hasReceiver }
}
