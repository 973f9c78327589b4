/** A cell that is being edited, and what saving it does to its dashboard. */
import { type DashboardCell, isSame } from '../document'
import { appended } from '../layout'
import { readCell } from '../model'
import { sizeOf } from '../new-cell'

export interface CellDraft {
  /** Missing for a new cell. */
  index?: number
  original: DashboardCell
  edited: DashboardCell
}

export const hasChanges = ({ original, edited }: CellDraft): boolean => !isSame(original, edited)

/**
 * The cells after saving. Somebody may have changed the dashboard since the draft was begun. If its cell is no longer
 * there as it was, the draft becomes a new cell, and so overwrites nothing.
 */
export function withDraft(cells: DashboardCell[], { index, original, edited }: CellDraft): DashboardCell[] {
  if (index === undefined) return appended(cells, { ...edited, ...sizeOf(readCell(edited).kind) })

  const found = isSame(cells[index], original) ? index : cells.findIndex((cell) => isSame(cell, original))
  return found < 0 ? appended(cells, edited) : cells.map((cell, at) => (at === found ? edited : cell))
}
