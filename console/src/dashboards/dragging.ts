/** Lets the pointer move a cell by its heading, and resize it by its corner. */
import { useState } from 'preact/hooks'
import type { DashboardCell } from './document'
import { COLUMNS, dropped, type Place, placesOf } from './layout'

export type Grip = 'heading' | 'corner'

export interface Dragging {
  /** Where the dragged cell would be if it were dropped now. */
  landing?: Place
  start(event: PointerEvent, place: Place, grip: Grip): void
}

/** The distances from one column and one row to the next; `undefined` on a phone, where the cells form a list. */
function stepsOf(grid: Element): { x: number; y: number } | undefined {
  const { display, gap, gridAutoRows } = getComputedStyle(grid)
  if (display !== 'grid') return undefined

  const gapPx = Number.parseFloat(gap)
  return { x: (grid.clientWidth + gapPx) / COLUMNS, y: Number.parseFloat(gridAutoRows) + gapPx }
}

export function useDragging(cells: DashboardCell[], onDrop?: (cells: DashboardCell[]) => void): Dragging {
  const [landing, setLanding] = useState<Place>()

  const start = (down: PointerEvent, place: Place, grip: Grip): void => {
    const handle = down.currentTarget as HTMLElement
    const grid = handle.closest('.cell-grid')
    const steps = grid && stepsOf(grid)
    if (!steps || down.button !== 0 || (down.target as Element).closest('button')) return

    const cellsAt = ({ pageX, pageY }: PointerEvent): DashboardCell[] | undefined => {
      const right = Math.round((pageX - down.pageX) / steps.x)
      const below = Math.round((pageY - down.pageY) / steps.y)
      const change =
        grip === 'heading'
          ? { x: place.x + right, y: place.y + below }
          : { width: place.width + right, height: place.height + below }
      return dropped(cells, { ...place, ...change })
    }
    const follow = (event: PointerEvent): void =>
      setLanding(placesOf(cellsAt(event) ?? cells).find(({ index }) => index === place.index))

    const dragging = new AbortController()
    const end = (): void => {
      dragging.abort()
      setLanding(undefined)
    }
    const drop = (event: PointerEvent): void => {
      const after = cellsAt(event)
      end()
      if (after) onDrop?.(after)
    }

    const { signal } = dragging
    handle.setPointerCapture(down.pointerId)
    handle.addEventListener('pointermove', follow, { signal })
    handle.addEventListener('pointerup', drop, { signal })
    handle.addEventListener('pointercancel', end, { signal })
    addEventListener('keydown', ({ key }) => key === 'Escape' && end(), { signal })
  }

  return { landing, start }
}
