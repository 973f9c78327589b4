/**
 * What an alert can take from a typed statement. Whatever is not known to be harmless counts as left out, so an unusual
 * statement gets a longer note, and never an alert that means something else in silence.
 */
import type { QuerySpec } from '../explorer/query-spec'
import { statementSource } from '../explorer/statement-source'
import { enclosingBrackets, follows } from '../flux/script'
import { isSignificant, type Token, tokens, unquote } from '../influxql/tokens'
import { languageOf } from '../language'
import { conjuncts, narrowed, readFilter } from './conditions'
import type { Watched } from './definition'
import { type Filter, filterOf, filterText } from './filters'
import { closingIndex, isWord, nameAt, shapeOf, splitAt, splitBefore, textOf } from './phrases'
import { splitBucket } from './script'

/** What an alert watches of a query, and the parts of the query that it leaves out. */
export interface ChartSource {
  watched: Watched
  leftOut: string[]
}

/** Their results lie among the values of the points, so a threshold that suits the chart also suits the points. */
export const PLAIN_AGGREGATES = ['mean', 'avg', 'median', 'min', 'max', 'first', 'last', 'argmin', 'argmax']

/** These only choose the times, the order or the lines of a chart. */
const HARMLESS_CLAUSES = ['group', 'order', 'limit', 'offset', 'fill', 'tz', 'settings']
const HARMLESS_STEPS = ['range', 'group', 'sort', 'limit', 'keep', 'drop', 'yield', ...PLAIN_AGGREGATES]
const CLAUSES = ['select', 'from', 'where', 'having', 'qualify', 'slimit', 'soffset', ...HARMLESS_CLAUSES]

function readConditions(parts: Token[][]): { filters: Filter[]; leftOut: string[] } {
  let filters: Filter[] = []
  const leftOut: string[] = []
  for (const part of parts) {
    const filter = readFilter(part)
    const added = filter && filter.tag !== '_value' && narrowed(filters, filter)
    if (added) filters = added
    else leftOut.push(textOf(part))
  }
  return { filters, leftOut }
}

const isTimeName = (token: Token | undefined): boolean => token !== undefined && unquote(token) === 'time'

const isAboutTime = (part: Token[]): boolean =>
  (part[0]?.kind === 'variable' || isTimeName(part[0])) && !part.some((token) => isWord(token, 'or'))

/** A column of a `SELECT`. */
interface Column {
  tokens: Token[]
  /** The first name in it that is not that of a function. */
  name: string
  /** Whether it is that name, or a plain aggregate of it. */
  isPlain: boolean
}

function readColumn(column: Token[]): Column {
  const [expression = []] = splitAt(column, (token) => isWord(token, 'as'))
  const bare = expression.filter(({ text }, index) => text !== ':' && !follows(expression, index, ':'))
  const name = bare.find(({ kind }, index) => ['word', 'name'].includes(kind) && bare[index + 1]?.text !== '(')

  const shape = shapeOf(bare)
  const isAggregate = /^N \( N( , N)? \)$/.test(shape) && isWord(bare[0], ...PLAIN_AGGREGATES)
  return { tokens: expression, name: name ? unquote(name) : '', isPlain: shape === 'N' || isAggregate }
}

function readColumns(list: Token[], isSql: boolean): { field: string; leftOut: string[] } {
  const columns = splitAt(list, ({ text }) => text === ',')
    .map(readColumn)
    .filter(({ name, tokens }) => name !== 'time' && textOf(tokens) !== '*::tag')

  // Bare names may be tags, which SQL usually has first.
  const computed = columns.find(({ name, tokens }) => name && tokens.some(({ text }) => text === '('))
  const watched = computed ?? (isSql ? columns.at(-1) : columns[0])
  const field = watched?.name ?? ''

  const isLeftOut = ({ name, isPlain }: Column): boolean => !isPlain || name !== field
  const label = ({ name, isPlain, tokens }: Column): string => (isPlain ? name : textOf(tokens))
  return { field, leftOut: columns.filter(isLeftOut).map(label) }
}

/** The `SELECT` with the last `FROM`, and the text around it if there is any. */
function innermostSelect(all: Token[]): { select: Token[]; around: string[] } {
  const from = all.map((token) => isWord(token, 'from')).lastIndexOf(true)
  const start = all.map((token, index) => index < from && isWord(token, 'select')).lastIndexOf(true)
  const bracket = enclosingBrackets(all)[start]
  const rest = all.slice(start, bracket && closingIndex(all, bracket.open))
  const [select = []] = splitAt(rest, ({ text }) => text === ';')

  const before = all.slice(0, start)
  const after = all.slice(start + select.length).filter(({ text }) => text !== ';')
  return { select, around: before.length || after.length ? [`${textOf(before)}…${textOf(after)}`] : [] }
}

/** A tag or field may have the name of a clause, such as `offset`. */
export const beginsClause = (token: Token, before: Token[]): boolean =>
  isWord(token, ...CLAUSES) && !isWord(before.at(-1), 'select', 'where', 'and', 'or', 'not', 'by', 'as', ',')

function readSelect(spec: QuerySpec, all: Token[]): ChartSource {
  const { database = spec.db ?? '', policy = '', measurement = '' } = statementSource(spec) ?? {}
  const { select, around } = innermostSelect(all)
  const clauses = splitBefore(select, beginsClause).slice(1)
  const body = (word: string): Token[] | undefined => clauses.find(([first]) => isWord(first, word))?.slice(1)

  const columns = readColumns(body('select') ?? [], languageOf(spec) === 'sql')
  const where = body('where')
  const { filters, leftOut } = readConditions(where ? conjuncts(where).filter((part) => !isAboutTime(part)) : [])

  const isTaken = (clause: Token[]): boolean =>
    isWord(clause[0], 'select', 'where', ...HARMLESS_CLAUSES) || /^from( N| \.)+$/.test(shapeOf(clause))
  const otherClauses = clauses.filter((clause) => !isTaken(clause)).map(textOf)
  return {
    watched: { database, policy, measurement, field: columns.field, filters },
    leftOut: [...around, ...columns.leftOut, ...leftOut, ...otherClauses],
  }
}

/** Each call that follows a `|>`. */
function pipedCalls(all: Token[]): Token[][] {
  const calls: Token[][] = []
  for (let index = 0; index < all.length; index++) {
    if (!follows(all, index, '|', '>')) continue

    const open = all.findIndex(({ text }, at) => at >= index && text === '(')
    const end = open < 0 ? all.length : closingIndex(all, open)
    calls.push(all.slice(index, end + 1))
    index = end
  }
  return calls
}

function isHarmlessStep(call: Token[]): boolean {
  if (!isWord(call[0], 'aggregatewindow')) return isWord(call[0], ...HARMLESS_STEPS)
  return call.some((token, index) => follows(call, index, 'fn', ':') && isWord(token, ...PLAIN_AGGREGATES))
}

const isFilter = (call: Token[]): boolean => follows(call, 5, 'filter', '(', 'fn', ':', '(')

function filterConjuncts(call: Token[]): Token[][] {
  const body = call.findIndex((_, index) => follows(call, index, '=', '>'))
  const [condition = []] = splitAt(call.slice(body, -1), ({ text }) => text === ',')
  return conjuncts(condition)
}

function readScript(spec: QuerySpec, script: Token[]): ChartSource {
  const isFrom = (token: Token, index: number): boolean => token.text === 'from' && script[index + 1]?.text === '('
  const [, secondFrom] = script.filter(isFrom)
  const all = secondFrom ? script.slice(0, script.indexOf(secondFrom)) : script
  const calls = pipedCalls(all)
  const conditions = readConditions(calls.filter(isFilter).flatMap(filterConjuncts))
  const otherSteps = calls.filter((call) => !isFilter(call) && !isHarmlessStep(call))

  const measurement = firstValue(conditions.filters, '_measurement')
  const field = firstValue(conditions.filters, '_field')
  const filters = conditions.filters.filter(({ tag }) => tag !== '_measurement' && tag !== '_field')
  const bucket = all.findIndex(({ kind }, index) => kind === 'string' && follows(all, index, 'bucket', ':'))
  const place = splitBucket(nameAt(all, bucket) ?? spec.db ?? '')
  return {
    watched: { ...place, measurement: measurement.value, field: field.value, filters },
    leftOut: [
      ...measurement.leftOut,
      ...field.leftOut,
      ...conditions.leftOut,
      ...otherSteps.map(textOf),
      ...(secondFrom ? [textOf(script.slice(all.length))] : []),
    ],
  }
}

/** An alert has one measurement and one field, where a script may choose several. */
function firstValue(filters: Filter[], column: string): { value: string; leftOut: string[] } {
  const filter = filterOf(filters, column)
  if (!filter) return { value: '', leftOut: [] }
  if ('pattern' in filter || filter.isExclusion) return { value: '', leftOut: [filterText(filter)] }

  const [value = '', ...leftOut] = filter.values
  return { value, leftOut }
}

/** A guess at what a typed statement reads. The form shows it, and replaces a field that does not exist. */
export function readTypedQuery(spec: QuerySpec): ChartSource {
  const language = languageOf(spec)
  const all = tokens(spec.q ?? '', language).filter(isSignificant)
  return language === 'flux' ? readScript(spec, all) : readSelect(spec, all)
}
