/** What is selected in the schema tree, and the statement that it stands for. */
import { fluxString } from '../flux/syntax'
import { identifier, literal, source } from '../influxql/quote'
import { languageOf } from '../language'
import type { Field } from '../server/schema'
import type { QuerySpec } from './query-spec'

export const FUNCTIONS = ['mean', 'median', 'min', 'max', 'sum', 'count', 'first', 'last', 'increase', 'none'] as const
/** `range` gives one row for the whole time range. */
export const INTERVALS = ['auto', '10s', '1m', '5m', '1h', '1d', 'range'] as const
export const HOLD_LIMITS = ['1h', '1d', '7d', '30d'] as const

type Aggregate = Exclude<(typeof FUNCTIONS)[number], 'none'>
/** The aggregates that all languages have. */
type CommonAggregate = Exclude<Aggregate, 'increase'>

/** The functions that InfluxQL can compute from values that hold. */
const HOLD_FUNCTIONS: Selection['function'][] = ['mean', 'min', 'max', 'last', 'increase']

export interface TagFilter {
  tag: string
  values: string[]
  /** The variables of a dashboard whose values the tag may have too. */
  variables?: string[]
}

interface Filtered {
  filters: TagFilter[]
}

export interface Selection {
  measurement: string
  fields: Field[]
  filters: TagFilter[]
  groupBy: string[]
  function: (typeof FUNCTIONS)[number]
  interval: (typeof INTERVALS)[number]
  /** The limit of `fill(hold, …)`. Without one, values do not hold. */
  hold?: (typeof HOLD_LIMITS)[number]
  /** Where days begin at midnight. */
  timeZone: string
  /** All tags with their SQL columns. The two differ if a field has the tag's name. */
  tagColumns: [tag: string, column: string][]
}

/** A selection without what only InfluxQL has. */
interface CommonSelection extends Selection {
  function: CommonAggregate | 'none'
}

const SQL_INTERVALS: Record<Exclude<Selection['interval'], 'range'>, string> = {
  auto: '$interval',
  '10s': 'INTERVAL 10 SECOND',
  '1m': 'INTERVAL 1 MINUTE',
  '5m': 'INTERVAL 5 MINUTE',
  '1h': 'INTERVAL 1 HOUR',
  '1d': 'INTERVAL 1 DAY',
}

const SQL_AGGREGATES: Record<CommonAggregate, (column: string) => string> = {
  mean: (column) => `avg(${column})`,
  median: (column) => `quantileExactInclusive(0.5)(${column})`,
  min: (column) => `min(${column})`,
  max: (column) => `max(${column})`,
  sum: (column) => `sum(${column})`,
  count: (column) => `count(${column})`,
  first: (column) => `argMin(${column}, time)`,
  last: (column) => `argMax(${column}, time)`,
}

export const isNumeric = ({ type }: Field): boolean => /^(float|integer|unsigned)/.test(type)

/** The field that a click on a measurement selects. Home Assistant writes `value` and `state` beside a sensor's attributes. */
export function firstField(candidates: Field[], wantsStates: boolean): Field | undefined {
  const named = (wanted: string): Field | undefined => candidates.find(({ name }) => name === wanted)
  const numbers = candidates.filter(isNumeric)
  const number = numbers.find(({ name }) => name === 'value') ?? numbers[0]
  if (!wantsStates) return number ?? named('state') ?? candidates[0]

  const others = candidates.filter((field) => !isNumeric(field))
  return named('state') ?? others.find(({ type }) => type === 'boolean') ?? named('value') ?? others[0] ?? number
}

/** Strings and booleans have no mean, so they get `last`. */
const aggregateFor = <T extends Aggregate>(field: Field, wanted: T): T | 'last' =>
  isNumeric(field) || wanted === 'count' || wanted === 'first' ? wanted : 'last'

const hasLocalDays = ({ interval, timeZone }: Selection): boolean => interval === '1d' && timeZone !== 'UTC'

export const canHold = (selection: Selection): boolean => HOLD_FUNCTIONS.includes(selection.function)

/** Flux has an `increase` too, but with another meaning. */
const toCommon = (selection: Selection): CommonSelection => ({
  ...selection,
  function: selection.function === 'increase' ? 'mean' : selection.function,
  hold: undefined,
})

/** Resets the choices that the query's language or the selected function does not have. */
function supported(selection: Selection, spec: QuerySpec): Selection {
  if (languageOf(spec) !== 'influxql') return toCommon(selection)
  return canHold(selection) ? selection : { ...selection, hold: undefined }
}

/** Appends underscores until the name is free. */
export function freeName(name: string, taken: string[]): string {
  return taken.includes(name) ? freeName(`${name}_`, taken) : name
}

/** Each tag with the name of its column in SQL, which differs if a field has the same name. */
export const tagColumns = (fields: string[], tags: string[]): [string, string][] =>
  tags.map((tag) => [tag, fields.includes(tag) ? freeName(`tag_${tag}`, [...fields, ...tags]) : tag])

/** What InfluxQL and SQL compare a tag with. */
const operands = ({ values, variables = [] }: TagFilter): string[] => [
  ...values.map(literal),
  ...variables.map((name) => `$${name}`),
]

function influxqlStatement(selection: Selection, policy: string | undefined): string {
  const { fields, filters, groupBy, function: wanted, interval } = selection
  const shadowed = new Set(selection.tagColumns.flatMap(([tag, column]) => (tag === column ? [] : [tag])))
  const conditions = filters.map((filter) => {
    const { tag } = filter
    const comparisons = operands(filter).map(
      (operand) => `${identifier(tag)}${shadowed.has(tag) ? '::tag' : ''} = ${operand}`,
    )
    return comparisons.length > 1 ? `(${comparisons.join(' OR ')})` : comparisons.join('')
  })
  const from = `FROM ${source(selection.measurement, policy)}\nWHERE ${['$time', ...conditions].join(' AND ')}`
  const tags = groupBy.map(identifier)
  if (wanted === 'none') {
    const columns = fields.map(({ name }) => identifier(name) + (shadowed.has(name) ? '::field' : ''))
    const grouping = tags.length ? `\nGROUP BY ${tags.join(', ')}` : ''
    return `SELECT ${columns.join(', ')}${tags.length ? '' : ', *::tag'}\n${from}${grouping}\nORDER BY time DESC`
  }
  const columns = fields.map((field) => {
    const aggregate = aggregateFor(field, wanted)
    return `${aggregate}(${identifier(field.name)}) AS ${identifier(`${aggregate}_${field.name}`)}`
  })
  const groups = interval === 'range' ? tags : [`time(${interval === 'auto' ? '$interval' : interval})`, ...tags]
  const grouping = groups.length ? `GROUP BY ${groups.join(', ')} ` : ''
  const zone = hasLocalDays(selection) ? ` tz(${literal(selection.timeZone)})` : ''
  const fill = selection.hold ? `hold, ${selection.hold}` : 'none'
  return `SELECT ${columns.join(', ')}\n${from}\n${grouping}fill(${fill})${zone}`
}

function sqlStatement(
  selection: CommonSelection,
  database: string,
  policy: string | undefined,
  hasTime: boolean,
): string {
  const { fields, filters, groupBy, function: wanted, interval } = selection
  const columnsByTag = new Map(selection.tagColumns)
  const column = (tag: string): string => columnsByTag.get(tag) ?? tag
  const conditions = filters.map((filter) => `${identifier(column(filter.tag))} IN (${operands(filter).join(', ')})`)
  const table = source(selection.measurement, policy && `${database}/${policy}`)
  const from = `FROM ${table}\nWHERE ${['$time', ...conditions].join(' AND ')}`
  const tags = groupBy.map(column).map(identifier)
  const names = fields.map(({ name }) => name)
  if (wanted === 'none') {
    const shownTags = tags.length ? tags : [...columnsByTag.values()].map(identifier)
    return `SELECT ${['time', ...shownTags, ...names.map(identifier)].join(', ')}\n${from}\nORDER BY time DESC`
  }
  // An alias would replace a column of the same name in the whole statement.
  const taken = [...names, ...groupBy.map(column), ...filters.map(({ tag }) => column(tag))]
  const alias = (name: string): string => {
    const free = freeName(name, taken)
    taken.push(free)
    return identifier(free)
  }
  const zone = hasLocalDays(selection) ? `, ${literal(selection.timeZone)}` : ''
  const bucket = alias('bucket')
  const aggregates = fields.map((field) => {
    const aggregate = aggregateFor(field, wanted)
    return `${SQL_AGGREGATES[aggregate](identifier(field.name))} AS ${alias(`${aggregate}_${field.name}`)}`
  })
  if (interval === 'range') {
    const grouping = tags.length ? `\nGROUP BY ${tags.join(', ')} ORDER BY ${tags.length + 1} DESC` : ''
    const times = hasTime
      ? names.map((name) => `maxIf(time, ${identifier(name)} IS NOT NULL) AS ${alias('last_time')}`)
      : []
    return `SELECT ${[...tags, ...aggregates, ...times].join(', ')}\n${from}${grouping}`
  }
  const columns = [`toStartOfInterval(time, ${SQL_INTERVALS[interval]}${zone}) AS ${bucket}`, ...tags, ...aggregates]
  return `SELECT ${columns.join(', ')}\n${from}\nGROUP BY ${[bucket, ...tags].join(', ')} ORDER BY ${[...tags, bucket].join(', ')}`
}

function fluxScript(selection: CommonSelection, bucket: string, hasTime: boolean): string {
  const { fields, filters, groupBy, function: wanted, interval } = selection
  const filter = (column: string, values: string[], variables: string[] = []): string => {
    const wantedValues = [...values.map(fluxString), ...variables.map((name) => `v.${name}`)]
    return `filter(fn: (r) => ${wantedValues.map((value) => `r[${fluxString(column)}] == ${value}`).join(' or ')})`
  }
  const pipeline = (selected: Field[], steps: string[]): string =>
    [
      `from(bucket: ${fluxString(bucket)})`,
      'range(start: v.timeRangeStart, stop: v.timeRangeStop)',
      filter('_measurement', [selection.measurement]),
      filter(
        '_field',
        selected.map(({ name }) => name),
      ),
      ...filters.map(({ tag, values, variables }) => filter(tag, values, variables)),
      `group(columns: [${['_field', ...groupBy].map(fluxString).join(', ')}])`,
      ...steps,
    ].join('\n  |> ')
  if (wanted === 'none') return pipeline(fields, ['sort(columns: ["_time"], desc: true)'])
  const aggregates = [...new Set(fields.map((field) => aggregateFor(field, wanted)))]
  const every = interval === 'auto' ? 'v.windowPeriod' : interval
  const keptColumns = hasTime ? ['_time', '_field', '_value'] : ['_field', '_value']
  const aggregation = (aggregate: CommonAggregate): string[] =>
    interval === 'range'
      ? [
          `${aggregate}()`,
          `keep(columns: [${[...keptColumns, ...groupBy].map(fluxString).join(', ')}])`,
          'group(columns: ["_field"])',
          'sort(desc: true)',
        ]
      : [`aggregateWindow(every: ${every}, fn: ${aggregate}, createEmpty: false, timeSrc: "_start")`]
  const pipelines = aggregates.map((aggregate) =>
    pipeline(
      fields.filter((field) => aggregateFor(field, wanted) === aggregate),
      [
        // These two choose by position, and a group has its series one after the other.
        ...(aggregate === 'first' || aggregate === 'last' ? ['sort(columns: ["_time"])'] : []),
        ...aggregation(aggregate),
        `yield(name: "${aggregate}")`,
      ],
    ),
  )
  const zone = `import "timezone"\noption location = timezone.location(name: ${fluxString(selection.timeZone)})`
  return [...(hasLocalDays(selection) ? [zone] : []), ...pipelines].join('\n')
}

/**
 * The statement for a selection in the query's language and retention policy. Empty if no field is selected.
 * With `hasTime`, the `last` of the whole range has the time of its point in SQL and Flux, as it has in InfluxQL.
 */
export function buildStatement(
  selection: Selection,
  { lang, db = '', rp }: QuerySpec,
  { hasTime = false } = {},
): string {
  if (!selection.fields.length) return ''
  if (lang === 'flux') return fluxScript(toCommon(selection), rp ? `${db}/${rp}` : db, hasTime)
  return lang === 'sql' ? sqlStatement(toCommon(selection), db, rp, hasTime) : influxqlStatement(selection, rp)
}

export function withSelection(spec: QuerySpec, wanted: Selection): QuerySpec {
  const selection = supported(wanted, spec)
  return { ...spec, q: buildStatement(selection, spec), selection: JSON.stringify(selection) }
}

const isText = (value: unknown): boolean => typeof value === 'string'

/** The query's selection, unless it has none or a link has supplied a malformed one. */
export function readSelection(spec: QuerySpec): Selection | undefined {
  try {
    const selection: Selection = JSON.parse(spec.selection ?? '')
    // `map` and `flatMap` throw if a member is not a list.
    const texts = [
      selection.measurement,
      selection.timeZone,
      ...selection.groupBy.map((tag) => tag),
      ...selection.fields.flatMap(({ name, type }) => [name, type]),
      ...selection.filters.flatMap(({ tag, values }) => [tag, ...values.map((value) => value)]),
      ...selection.tagColumns.flatMap(([tag, column]) => [column, tag]),
    ]
    const hasKnownChoices =
      FUNCTIONS.includes(selection.function) &&
      INTERVALS.includes(selection.interval) &&
      (selection.hold === undefined || HOLD_LIMITS.includes(selection.hold))
    const hasPlainVariables = selection.filters.every(({ variables = [] }) =>
      variables.every((name) => /^\w+$/.test(name)),
    )
    return hasKnownChoices && hasPlainVariables && texts.every(isText) ? supported(selection, spec) : undefined
  } catch {
    return undefined
  }
}

/** The query's selection, if the editor holds exactly its statement. */
export function activeSelection(spec: QuerySpec): Selection | undefined {
  const selection = readSelection(spec)
  return selection && buildStatement(selection, spec) === (spec.q ?? '') ? selection : undefined
}

export const toggled = <T>(items: T[], item: T): T[] =>
  items.includes(item) ? items.filter((other) => other !== item) : [...items, item]

export const filterValues = (selection: Filtered, tag: string): string[] =>
  selection.filters.find((filter) => filter.tag === tag)?.values ?? []

export const filterVariables = (selection: Filtered, tag: string): string[] =>
  selection.filters.find((filter) => filter.tag === tag)?.variables ?? []

function withFilter<T extends Filtered>(selection: T, tag: string, values: string[], variables: string[]): T {
  const others = selection.filters.filter((filter) => filter.tag !== tag)
  const filter = variables.length ? { tag, values, variables } : { tag, values }
  return { ...selection, filters: values.length || variables.length ? [...others, filter] : others }
}

export const toggleFilter = <T extends Filtered>(selection: T, tag: string, value: string): T =>
  withFilter(selection, tag, toggled(filterValues(selection, tag), value), filterVariables(selection, tag))

export const filterCount = (selection: Filtered, tag: string): number =>
  filterValues(selection, tag).length + filterVariables(selection, tag).length

/** A tag's second value gets a line of its own. Whoever wants them together switches the grouping off again. */
function groupedIfSeveral(before: Selection, after: Selection, tag: string): Selection {
  const hasBecomeSeveral = filterCount(before, tag) === 1 && filterCount(after, tag) === 2
  return hasBecomeSeveral && !after.groupBy.includes(tag) ? { ...after, groupBy: [...after.groupBy, tag] } : after
}

export const toggleValue = (selection: Selection, tag: string, value: string): Selection =>
  groupedIfSeveral(selection, toggleFilter(selection, tag, value), tag)

export function toggleVariable(selection: Selection, tag: string, name: string): Selection {
  const variables = toggled(filterVariables(selection, tag), name)
  return groupedIfSeveral(selection, withFilter(selection, tag, filterValues(selection, tag), variables), tag)
}

export function toggleField(selection: Selection, field: Field): Selection {
  const others = selection.fields.filter(({ name }) => name !== field.name)
  return { ...selection, fields: others.length < selection.fields.length ? others : [...others, field] }
}
