/** Gives a variable another name wherever its dashboard uses it. */
import { asList, asRecords, asText, type Dashboard, type DashboardCell, type Variable } from './document'
import { withRenamedParameter } from './queries/parameters'
import { withRenamedReference } from './queries/references'

/** How many of its earlier names a variable keeps. */
const FORMER_NAMES_MAX = 10

/** The builder recognizes its query only as long as its selection gives the same text. */
function renamedSelection(text: string, from: string, to: string): string {
  const rename = (member: string, value: unknown): unknown =>
    member === 'variables' && Array.isArray(value) ? value.map((name) => (name === from ? to : name)) : value

  try {
    return JSON.stringify(JSON.parse(text, rename))
  } catch {
    // The builder ignores such a selection too.
    return text
  }
}

/** `holder` is the query of a cell, or a variable. */
function withRenamedUses<T extends { query?: unknown; language?: unknown; selection?: unknown }>(
  holder: T,
  from: string,
  to: string,
): T {
  const { query, language, selection } = holder
  if (typeof query !== 'string') return holder

  const renamed =
    language === 'influxql' || language === 'sql'
      ? withRenamedParameter(query, language, from, to)
      : withRenamedReference(query, from, to)
  if (renamed === query) return holder

  const changed = { ...holder, query: renamed }
  return typeof selection === 'string' ? { ...changed, selection: renamedSelection(selection, from, to) } : changed
}

function renamedCell(cell: DashboardCell, from: string, to: string): DashboardCell {
  if (!Array.isArray(cell.queries)) return cell
  return { ...cell, queries: asRecords(cell.queries).map((query) => withRenamedUses(query, from, to)) }
}

/** The cells and the variables after `changed` has replaced `stored`. */
export function withChangedVariable(
  { charts, variables }: Pick<Dashboard, 'charts' | 'variables'>,
  stored: Variable,
  changed: Variable,
): Pick<Dashboard, 'charts' | 'variables'> {
  const from = stored.name
  const to = changed.name
  const replacedBy = (replacement: Variable): Variable[] =>
    variables.map((other) => (other.name === from ? replacement : other))
  if (from === to) return { charts, variables: replacedBy(changed) }

  const formerNames = [from, ...asList(stored.formerNames)].filter((name) => name !== to).slice(0, FORMER_NAMES_MAX)
  return {
    charts: charts.map((cell) => renamedCell(cell, from, to)),
    variables: replacedBy({ ...changed, formerNames }).map((variable) => withRenamedUses(variable, from, to)),
  }
}

/** What a link from before a renaming has chosen, under the present names. A display keeps its link for years. */
export function labelsOfFormerNames(
  variables: Variable[],
  labels: Map<string, string>,
): [name: string, label: string][] {
  const isFree = (name: string): boolean => !variables.some((variable) => variable.name === name)

  return variables.flatMap(({ name, formerNames }): [string, string][] => {
    const label = asList(formerNames)
      .map(asText)
      .filter(isFree)
      .map((former) => labels.get(former))
      .find((label) => label !== undefined)
    return label === undefined ? [] : [[name, label]]
  })
}
