/** Writes the script of an alert, and reads it back. The script is all that is stored. */
import type { Source } from '../explorer/lookup'
import { follows, importsOf, isPlainString, significantTokens } from '../flux/script'
import { fluxString } from '../flux/syntax'
import { type Token, tokens, unquote } from '../influxql/tokens'
import { conjuncts, narrowed, readFilter } from './conditions'
import { type Condition, DEFAULTS, type Definition, definitionProblem, nameOf, OPERATORS } from './definition'
import { type Filter, fluxFilters } from './filters'
import { closingIndex, splitAt } from './phrases'
import { isReceiverKind, type Receiver } from './receivers'

const PACKAGE = 'hyperbytedb/alert'
/** Where the package stores the state, unless a script names another bucket. */
export const STATE_BUCKET = 'alerts'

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

export function alertScript(definition: Definition): string {
  const { measurement, field, filters, condition, value, valueType, atLeast, calm, forget, every, offset, receiver } =
    definition
  const { ignoredTags = [] } = definition
  const isSilent = condition === 'silent'
  const literal = valueType === 'text' ? fluxString(value) : value
  const parameters = [
    `bucket: ${fluxString(bucketName(definition))}`,
    `measurement: ${fluxString(measurement)}`,
    `field: ${fluxString(field)}`,
    filters.length > 0 && `where: (r) => ${fluxFilters(filters)}`,
    !isSilent && `fn: (r) => r._value ${OPERATORS[condition]} ${literal}`,
    atLeast !== DEFAULTS.atLeast && `atLeast: ${atLeast}`,
    !isSilent && calm !== DEFAULTS.calm && `calm: ${calm}`,
    forget !== DEFAULTS.forget && `forget: ${forget}`,
    ignoredTags.length > 0 && `ignoreTags: [${ignoredTags.map(fluxString).join(', ')}]`,
    receiver && `send: ${receiverCall(receiver)}`,
  ]
  return `import "${PACKAGE}"

option task = {name: ${fluxString(nameOf(definition))}, every: ${every}, offset: ${offset}}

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

/** The value of an argument of `when` or `silent`, up to the next one. */
function argumentTokens(all: Token[], name: string): Token[] {
  const start = all.findIndex((_, index) => follows(all, index, name, ':'))
  return start < 0 ? [] : (splitAt(all.slice(start, -1), ({ text }) => text === ',')[0] ?? [])
}

function readFilters(all: Token[]): Filter[] {
  const where = argumentTokens(all, 'where')
  const body = where.slice(where.findIndex((_, index) => follows(where, index, '=', '>')))

  let filters: Filter[] = []
  for (const filter of conjuncts(body).map(readFilter)) filters = (filter && narrowed(filters, filter)) ?? filters
  return filters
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
    ignoredTags: argumentTokens(all, 'ignoreTags').filter(isPlainString).map(unquote),
    ...readComparison(all),
    atLeast: argument(all, 'atLeast') ?? DEFAULTS.atLeast,
    calm: argument(all, 'calm') ?? DEFAULTS.calm,
    forget: argument(all, 'forget') ?? DEFAULTS.forget,
    every: argument(all, 'every') ?? '',
    offset: argument(all, 'offset') ?? '',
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
  /** It is missing if the script computes one of the names. */
  watched?: Source & { field: string }
}

/**
 * The arguments of the call of `when` or `silent`, each with its text if it is a plain string. They are unknown if the
 * script gives the function another name, and calls that.
 */
function alertArguments(script: string): Map<string, string | undefined> | 'unknown' | undefined {
  if (!script.includes(PACKAGE)) return undefined

  const all = significantTokens(script)
  const imports = importsOf(all)
  const isAlertFunction = (index: number): boolean =>
    ['when', 'silent'].includes(all[index]?.text ?? '') &&
    follows(all, index, '.') &&
    imports.get(all[index - 2]?.text ?? '') === PACKAGE
  if (!all.some((_, index) => isAlertFunction(index))) return undefined

  const open = all.findIndex(({ text }, index) => text === '(' && isAlertFunction(index - 1))
  if (open < 0) return 'unknown'

  const parts = splitAt(all.slice(open + 1, closingIndex(all, open)), ({ text }) => text === ',')
  const textIn = ([, , value, more]: Token[]): string | undefined =>
    value && !more && isPlainString(value) ? unquote(value) : undefined
  return new Map(parts.map((part) => [part[0]?.text ?? '', textIn(part)]))
}

export function readAlertCall(script: string): AlertCall | undefined {
  const texts = alertArguments(script)
  if (!texts) return undefined
  if (texts === 'unknown') return { hasReceiver: true }

  const call = { stateBucket: texts.has('state') ? texts.get('state') : STATE_BUCKET, hasReceiver: texts.has('send') }
  const [bucket, measurement, field] = ['bucket', 'measurement', 'field'].map((name) => texts.get(name))
  return bucket && measurement && field ? { ...call, watched: { ...splitBucket(bucket), measurement, field } } : call
}
