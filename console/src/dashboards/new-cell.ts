/** Turns what the Query page shows into a cell. */
import { suggestedGeometry } from '../chart/suggestion'
import { activeSelection } from '../explorer/selection'
import type { Execution } from '../explorer/session'
import { usesVariable } from '../influxql/range'
import { languageOf } from '../language'
import { barsOf } from '../result/bars'
import { chartOf } from '../result/lines'
import { evidentStates } from '../result/states'
import { specForNewCell } from './cell-editor/starting-query'
import type { CellQuery, DashboardCell } from './document'
import { type Kind, readCell } from './model'

const SIZES: Partial<Record<Kind, { width: number; height: number }>> = {
  Single_Stat: { width: 3, height: 2 },
  Gauge: { width: 3, height: 3 },
  Mosaic: { width: 6, height: 2 },
  Markdown: { width: 3, height: 2 },
}
const CHART_SIZE = { width: 6, height: 3 }

export const sizeOf = (kind: Kind = 'Xy'): { width: number; height: number } => SIZES[kind] ?? CHART_SIZE

/** The cell with which the editor begins. */
export const blankCell = (): DashboardCell => ({
  kind: 'Xy',
  name: '',
  queries: [{ query: '', language: languageOf({}) }],
  axes: [{ name: 'x' }, { name: 'y' }],
  geom: 'line',
})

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
  const spec = specForNewCell(execution.spec, readCell(blankCell()), readCell({ kind }))
  const language = languageOf(spec)
  const selection = activeSelection(spec) && spec.selection
  const query: CellQuery = {
    query: spec.q ?? '',
    language,
    ...((language !== 'flux' || selection) && { database: spec.db, retentionPolicy: spec.rp }),
  }

  return {
    kind,
    name,
    ...sizeOf(kind),
    queries: [{ ...query, selection }],
    // InfluxDB refuses a chart without these.
    axes: [{ name: 'x' }, { name: 'y' }],
    geom: suggestedGeometry(query.query, language),
    ...(drawing(execution).isRanking && { ranking: true }),
  }
}
