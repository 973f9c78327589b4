/** The options that the editor suggests from a cell's query and its data. */
import { activeSelection } from '../../explorer/selection'
import { statementSource } from '../../explorer/statement-source'
import { isNumber } from '../../result/lines'
import type { Table } from '../../result/table'
import type { QueryModel } from '../model'
import { isUnit } from '../views/numbers'
import { specOf } from './edits'

export function suggestedUnit(query: QueryModel | undefined): string | undefined {
  const spec = query && specOf(query)
  const measurement = spec && (activeSelection(spec) ?? statementSource(spec))?.measurement
  return measurement && isUnit(measurement) ? measurement : undefined
}

/** Round limits that include zero and leave room beyond all values, which may be only the last one. */
export function suggestedLimits(tables: Table[]): { min: number; max: number } | undefined {
  const values = tables
    .flatMap((table) => [...table.series()])
    .flatMap(({ rows }) => rows.flat().filter(isNumber).map(Number))
    .filter(Number.isFinite)
  const lowest = values.reduce((a, b) => Math.min(a, b), 0)
  const highest = values.reduce((a, b) => Math.max(a, b), 0)
  if (lowest === highest) return undefined

  const step = 10 ** Math.floor(Math.log10(highest - lowest)) / 2
  const beyond = (size: number): number => Number((Math.ceil((1.25 * size) / step) * step).toPrecision(3))
  return { min: lowest < 0 ? -beyond(-lowest) : 0, max: beyond(highest) }
}
