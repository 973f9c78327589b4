/** A gauge or a single value with the builder's `last` over the whole range shows one point, and needs its time. */
import { activeSelection, buildStatement, isNumeric } from '../../explorer/selection'
import { durationMs } from '../../flux/window-period'
import { specOf } from '../cell-editor/edits'
import { type CellModel, isSingleValue, type QueryModel } from '../model'
import type { QueryRequest } from './request'

/**
 * What to ask instead of the stored query; `undefined` for any other cell or query. With `fill(hold, …)` or a second
 * field, InfluxQL would give every row the time of the range's start.
 */
export function lastPointRequest(
  cell: CellModel,
  query: QueryModel,
): Pick<QueryRequest, 'query' | 'lastPoint'> | undefined {
  const spec = specOf(query)
  const selection = activeSelection(spec)
  if (!isSingleValue(cell) || selection?.function !== 'last' || selection.interval !== 'range') return undefined

  const { fields, hold } = selection
  const shownField = fields.find(isNumeric) ?? fields[0]
  const shown = { ...selection, fields: shownField ? [shownField] : [], hold: undefined }
  return {
    query: buildStatement(shown, spec, { hasTime: true }),
    lastPoint: { holdMs: hold && durationMs(hold) },
  }
}
