/** Turns what the Query page shows into a cell. */
import { suggestedGeometry } from '../chart/suggestion'
import { activeSelection } from '../explorer/selection'
import type { Execution } from '../explorer/session'
import { usesVariable } from '../influxql/range'
import { languageOf } from '../language'
import { barsOf } from '../result/bars'
import { chartOf } from '../result/lines'
import { evidentStates } from '../result/states'
import type { CellQuery, DashboardCell } from './document'
import type { Kind } from './model'

const SIZES: Partial<Record<Kind, { width: number; height: number }>> = {
  Single_Stat: { width: 3, height: 2 },
  Gauge: { width: 3, height: 3 },
}
const CHART_SIZE = { width: 6, height: 3 }

/** Whether the page draws bars that rank the rows, and whether it draws lines. */
function drawing({ spec, run }: Execution): { isRanking: boolean; hasLines: boolean } {
  const tables = run.progress.value.results.map(({ table }) => table)
  const uses = (variable: '$time' | '$interval'): boolean => usesVariable(spec.q ?? '', variable, languageOf(spec))
  const hasTimeAxis = uses('$time') && uses('$interval')
  const hasLines = tables.some((table) => chartOf(table, hasTimeAxis))

  return { hasLines, isRanking: !hasTimeAxis && tables.length === 1 && tables.some((table) => barsOf(table, hasLines)) }
}

export function suggestedKind(execution: Execution): Kind {
  const { isRanking, hasLines } = drawing(execution)
  if (isRanking || hasLines) return 'Xy'

  const { rows, results } = execution.run.progress.value
  if (evidentStates(results.map(({ table }) => table))) return 'Mosaic'
  return rows === 1 ? 'Single_Stat' : 'Table'
}

export const suggestedName = ({ spec }: Execution): string => activeSelection(spec)?.measurement ?? ''

export function newCell(execution: Execution, name: string, kind: Kind): DashboardCell {
  const { spec } = execution
  const language = languageOf(spec)
  const query: CellQuery = {
    query: spec.q ?? '',
    language,
    ...(language !== 'flux' && { database: spec.db, retentionPolicy: spec.rp }),
  }

  return {
    kind,
    name,
    ...(SIZES[kind] ?? CHART_SIZE),
    queries: [query],
    // InfluxDB refuses a chart without these.
    axes: [{ name: 'x' }, { name: 'y' }],
    geom: suggestedGeometry(query.query, language),
    ...(drawing(execution).isRanking && { ranking: true }),
  }
}
