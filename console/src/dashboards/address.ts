/** What the address of a dashboard's page says: the time range, the refresh and the choices of the variables. */
import { DEFAULT_RANGE } from '../explorer/query-spec'
import { type Range, rangeOf, rangeText } from '../influxql/range'
import { link, route, setRoute } from '../route'
import { withLiterals } from './queries/references'
import type { QueryRequest } from './queries/request'

type Parameters = Record<string, string>

const VARIABLE_PREFIX = 'v.'

export const dashboardLink = (id: string): string => link('dashboards', { id })

export const chosenRange = ({ range = DEFAULT_RANGE }: Parameters): Range => rangeOf(range) ?? { last: DEFAULT_RANGE }

export function chosenLabels(parameters: Parameters): Map<string, string> {
  const labels = Object.entries(parameters)
    .filter(([key]) => key.startsWith(VARIABLE_PREFIX))
    .map(([key, label]): [string, string] => [key.slice(VARIABLE_PREFIX.length), label])
  return new Map(labels)
}

/** Changes some parameters. The browser's Back button undoes that. */
export function choose(change: Parameters): void {
  setRoute({ page: 'dashboards', parameters: { ...route.value.parameters, ...change } }, 'pushState')
}

export const chooseVariable = (name: string, label: string): void => choose({ [VARIABLE_PREFIX + name]: label })

/** The address of a cell's query on the Query page, with the values that its variables have now. */
export function queryLink({ query, language, database, retentionPolicy, values }: QueryRequest, range: Range): string {
  return link('query', {
    lang: language ?? 'flux',
    db: database,
    rp: retentionPolicy,
    range: rangeText(range),
    q: withLiterals(query, new Map(values)),
  })
}
