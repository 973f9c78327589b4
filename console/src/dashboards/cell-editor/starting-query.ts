/** The builder's choices with which each kind of cell starts, so that the fewest clicks show the right number. */
import type { QuerySpec } from '../../explorer/query-spec'
import { activeSelection, isNumeric, type Selection, withSelection } from '../../explorer/selection'
import { type CellModel, isSingleValue, showsRanking } from '../model'

type Aggregation = Pick<Selection, 'function' | 'interval'>

function startingAggregation(cell: CellModel, { fields }: Selection): Aggregation {
  // Time buckets would hide the time of each series' last point, and with it which series is the newest.
  if (isSingleValue(cell)) return { function: 'last', interval: 'range' }
  if (cell.kind === 'Mosaic' || !fields.some(isNumeric)) return { function: 'none', interval: 'auto' }
  if (cell.kind === 'Single_Stat_Plus_Line') return { function: 'last', interval: 'auto' }

  return { function: 'mean', interval: showsRanking(cell) ? 'range' : 'auto' }
}

/** The last value or the state of several series together would be that of any of them. */
function startingGroups(cell: CellModel, { groupBy, tagColumns, function: chosen }: Selection): string[] {
  const isOfEachSeries = chosen === 'last' || cell.kind === 'Mosaic' || (showsRanking(cell) && groupBy.length === 0)
  return isOfEachSeries ? [...new Set([...groupBy, ...tagColumns.map(([tag]) => tag)])] : groupBy
}

/** The query for a measurement that has just been clicked. */
export function startingSpec(spec: QuerySpec, cell: CellModel): QuerySpec {
  const selection = activeSelection(spec)
  if (!selection) return spec

  const started = { ...selection, ...startingAggregation(cell, selection) }
  return withSelection(spec, { ...started, groupBy: startingGroups(cell, started) })
}

/** A gauge or a single value from the Query page would show a chart's mean. Any other choice of function stays. */
export function specForNewCell(spec: QuerySpec, chart: CellModel, cell: CellModel): QuerySpec {
  const selection = activeSelection(spec)
  const hasDefaultFunction = selection && selection.function === startingAggregation(chart, selection).function

  return hasDefaultFunction && isSingleValue(cell) ? specForKind(spec, chart, cell) : spec
}

/** The query after a change of its cell's kind. What the user has typed or chosen stays, but a ranking has no time axis. */
export function specForKind(spec: QuerySpec, before: CellModel, after: CellModel): QuerySpec {
  const selection = activeSelection(spec)
  if (!selection || after.kind === 'Table' || after.kind === 'Markdown') return spec

  const old = startingAggregation(before, selection)
  const start = startingAggregation(after, selection)
  const hasOldInterval = selection.interval === old.interval
  const isUntouched = hasOldInterval && selection.function === old.function
  const changed: Selection = {
    ...selection,
    function: isUntouched ? start.function : selection.function,
    interval: hasOldInterval || showsRanking(after) ? start.interval : selection.interval,
  }

  const keepsGroups = !isUntouched && !showsRanking(after)
  return withSelection(spec, keepsGroups ? changed : { ...changed, groupBy: startingGroups(after, changed) })
}
