/** The link from a chart to the form of a new alert. */
import type { QuerySpec } from '../explorer/query-spec'
import { activeSelection } from '../explorer/selection'
import type { Watched } from './definition'
import { type Filter, withFilter } from './filters'
import { type ChartSource, PLAIN_AGGREGATES, readTypedQuery } from './typed-query'

/** A longer part of a query is cut in the link and in the form. */
const PART_MAX = 200

/** The link's parameter for each kind of filter. Each holds pairs of a tag and a value or pattern. */
const FILTER_PARAMETERS = [
  { name: 'tags', isPattern: false, isExclusion: false },
  { name: 'except', isPattern: false, isExclusion: true },
  { name: 'patterns', isPattern: true, isExclusion: false },
  { name: 'exceptPatterns', isPattern: true, isExclusion: true },
]

export function chartSource(spec: QuerySpec): ChartSource {
  const selection = activeSelection(spec)
  if (!selection) return readTypedQuery(spec)

  const [field = '', ...otherFields] = selection.fields.map(({ name }) => name)
  const filters = selection.filters.map((filter) => ({ ...filter, isExclusion: false }))
  const isPlain = ['none', ...PLAIN_AGGREGATES].includes(selection.function)
  return {
    watched: { database: spec.db ?? '', policy: spec.rp ?? '', measurement: selection.measurement, field, filters },
    leftOut: isPlain ? otherFields : [`${selection.function}(${field})`, ...otherFields],
  }
}

const pairsOf = (filter: Filter): [string, string][] =>
  ('pattern' in filter ? [filter.pattern] : filter.values).map((text) => [filter.tag, text])

export function newAlertParameters(spec: QuerySpec): Record<string, string> {
  const { watched, leftOut } = chartSource(spec)
  const { database, policy, measurement, field, filters } = watched
  const shortened = leftOut.map((part) => (part.length > PART_MAX ? `${part.slice(0, PART_MAX)}…` : part))
  const parameters: Record<string, string> = { new: '1', db: database, rp: policy, measurement, field }

  for (const { name, isPattern, isExclusion } of FILTER_PARAMETERS) {
    const ofKind = filters.filter((filter) => 'pattern' in filter === isPattern && filter.isExclusion === isExclusion)
    parameters[name] = new URLSearchParams(ofKind.flatMap(pairsOf)).toString()
  }
  return { ...parameters, leftOut: [...new Set(shortened)].join('\n') }
}

/** The reverse of `newAlertParameters`. `database` is the one in the link, or else the usual one. */
export function linkedSource(parameters: Record<string, string>, database: string): Watched {
  const { rp = '', measurement = '', field = '' } = parameters
  let filters: Filter[] = []
  for (const { name, isPattern, isExclusion } of FILTER_PARAMETERS) {
    const pairs = new URLSearchParams(parameters[name])
    for (const tag of new Set(pairs.keys())) {
      // In InfluxQL, an empty value finds the series without the tag. In Flux, it finds none.
      const values = [...new Set(pairs.getAll(tag))].filter(Boolean)
      filters = withFilter(filters, { tag, isExclusion, ...(isPattern ? { pattern: values[0] ?? '' } : { values }) })
    }
  }
  return { database, policy: rp, measurement, field, filters }
}

/** The parts of the chart's query that the link does not carry over. */
export const linkedLeftOut = ({ leftOut }: Record<string, string>): string[] => (leftOut ? leftOut.split('\n') : [])
