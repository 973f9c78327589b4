import type { JSX } from 'preact'
import { useId, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import { px } from '../format'
import type { Column, Table } from '../result/table'
import type { Cell } from '../server/query'
import { useShared } from '../shared'
import { type Zone, zone as chosenZone } from '../time/zone'
import { Record } from './record'

const ROW_PX = 25
/** Rows and pixels beyond the edges that are drawn, too, so that nothing is blank while somebody scrolls. */
const MARGIN_ROWS = 8
const MARGIN_PX = 200
/** The first rows, which decide how wide a column is, together with its longest text. */
const SAMPLE = 100
/** So many cells can be searched for the longest texts without a pause that somebody notices. */
const SEARCHED_CELLS = 100_000
const WIDTH_CHARS = { least: 5, most: 44 }
/** The last column has no other one on its right that it would push away. */
const LAST_WIDTH_CHARS = 200
const PADDING_PX = 20

interface Placed {
  column: Column
  /** Its number, from 1. */
  at: number
  left: number
  width: number
  isNumber: boolean
}

/** Characters of other scripts and symbols are about twice as wide. */
const widthOf = (text: string) => text.length + (text.match(/[^\u0000-\u02ff]/g)?.length ?? 0)

/** A row has room for one line only, so line breaks become visible marks. */
const oneLine = (text: string): string => text.replace(/\r\n?|\n/g, '↵')

/** The row with a column's longest text. The first rows often belong to one series, whose tags say nothing of the others. */
function longestTextRow(table: Table, column: Column): number {
  const step = Math.ceil((table.size * table.columns.length) / SEARCHED_CELLS)
  let longest = { row: 0, length: 0 }

  for (let row = 0; row < table.size; row += step) {
    const cell = table.cell(row, column)
    if (typeof cell === 'string' && cell.length > longest.length) longest = { row, length: cell.length }
  }
  return longest.row
}

function arrange(table: Table, charPx: number, zone: Zone): Placed[] {
  const firstRows = Array.from({ length: Math.min(table.size, SAMPLE) }, (_, row) => row)
  let left = 0
  return table.columns.map((column, at) => {
    let chars = widthOf(column.name)
    let isNumber = false
    for (const row of [...firstRows, longestTextRow(table, column)]) {
      const cell = table.cell(row, column)
      chars = Math.max(chars, widthOf(oneLine(table.text(row, column, zone))))
      isNumber ||= typeof cell === 'number' || typeof cell === 'bigint'
    }
    const most = at === table.columns.length - 1 ? LAST_WIDTH_CHARS : WIDTH_CHARS.most
    const width = Math.min(Math.max(chars, WIDTH_CHARS.least), most) * charPx + PADDING_PX
    const placed = { column, at: at + 1, left, width, isNumber }
    left += width
    return placed
  })
}

interface GridProps {
  table: Table
  size: number
  label: string
  /** Draws a value in another way than as its plain text. */
  mark?(cell: Cell | undefined, text: string): JSX.Element
  /** The order that the user has chosen. */
  order?: Order
  /** Makes the headings buttons. */
  onSort?(order: Order): void
}

export interface Order {
  /** The column's index, from 0. */
  column: number
  direction: 'ascending' | 'descending'
}

function SortButton({
  name,
  column,
  order,
  onSort,
}: { name: string; column: number } & Pick<GridProps, 'order' | 'onSort'>): JSX.Element {
  const direction = order?.column === column ? order.direction : undefined

  return (
    <button
      type="button"
      onClick={() => onSort?.({ column, direction: direction === 'ascending' ? 'descending' : 'ascending' })}
    >
      {name}
      {direction && <span aria-hidden="true">{direction === 'ascending' ? '↑' : '↓'}</span>}
    </button>
  )
}

interface ValueProps extends Pick<GridProps, 'table' | 'mark'> {
  row: number
  placed: Placed
  zone: Zone
}

function Value({ table, mark, row, placed, zone }: ValueProps) {
  const cell = table.cell(row, placed.column)
  const text = table.text(row, placed.column, zone)
  const line = oneLine(text)
  const style = { left: px(placed.left), width: px(placed.width) }
  return (
    <div
      role="gridcell"
      aria-colindex={placed.at + 1}
      class={placed.isNumber ? 'number' : ''}
      style={style}
      title={text.length > 30 || line !== text ? text : undefined}
    >
      {cell === null ? <i>null</i> : (mark?.(cell, line) ?? line)}
    </div>
  )
}

/** A table of any size, of which only the visible part is drawn. */
export function Grid({ table, size, label, mark, order, onSort }: GridProps) {
  const grid = useRef<HTMLDivElement>(null)
  const ruler = useRef<HTMLSpanElement>(null)
  const id = useId()
  const zone = useShared(chosenZone)
  const [charPx, setCharPx] = useState(7.5)
  const [view, setView] = useState({ top: 0, left: 0, height: 600, width: 1200 })
  const [current, setCurrent] = useState(0)
  const [opened, setOpened] = useState<number>()
  const look = () => {
    const { scrollTop: top, scrollLeft: left, clientHeight: height, clientWidth: width } = grid.current!
    setView({ top, left, height, width })
  }
  useLayoutEffect(() => {
    setCharPx(ruler.current!.getBoundingClientRect().width / 10)
    const observer = new ResizeObserver(look)
    observer.observe(grid.current!)
    return () => observer.disconnect()
  }, [])
  const placed = useMemo(() => arrange(table, charPx, zone), [table, table.columns, size, charPx, zone])
  const numberPx = Math.max(3, String(size).length) * charPx + PADDING_PX
  const last = placed.at(-1)
  const width = numberPx + (last ? last.left + last.width : 0)
  const columns = placed.filter(
    ({ left, width }) => left + width > view.left - MARGIN_PX && left < view.left + view.width + MARGIN_PX,
  )
  const first = Math.max(0, Math.floor(view.top / ROW_PX) - MARGIN_ROWS)
  const end = Math.min(size, Math.ceil((view.top + view.height) / ROW_PX) + MARGIN_ROWS)

  const moveTo = (row: number) => {
    const next = Math.min(Math.max(row, 0), size - 1)
    setCurrent(next)
    const top = next * ROW_PX
    const visible = view.height - 2 * ROW_PX
    if (top < view.top) grid.current!.scrollTop = top
    else if (top > view.top + visible) grid.current!.scrollTop = top - visible
  }
  const press = (event: KeyboardEvent) => {
    if (event.target !== event.currentTarget) return

    const page = Math.floor(view.height / ROW_PX) - 2
    const moves: { [key: string]: number } = {
      ArrowUp: current - 1,
      ArrowDown: current + 1,
      PageUp: current - page,
      PageDown: current + page,
      Home: 0,
      End: size - 1,
    }
    const next = moves[event.key]
    if (event.key === 'Enter') setOpened(current)
    else if (next !== undefined) moveTo(next)
    else return
    event.preventDefault()
  }
  return (
    <>
      <div
        ref={grid}
        class="grid"
        role="grid"
        tabIndex={0}
        aria-label={label}
        aria-rowcount={size + 1}
        aria-colcount={placed.length + 1}
        aria-activedescendant={current >= first && current < end ? `${id}-${current}` : undefined}
        onScroll={look}
        onKeyDown={press}
      >
        <div class="head" role="row" aria-rowindex={1} style={{ width: px(width) }}>
          <div role="columnheader" aria-colindex={1} class="row-number" style={{ width: px(numberPx) }}>
            <span class="ruler" ref={ruler} aria-hidden="true">
              0000000000
            </span>
            <span class="hidden">Row</span>
          </div>
          <div role="presentation" class="cells">
            {columns.map(({ column, at, left, width, isNumber }) => (
              <div
                key={at}
                role="columnheader"
                aria-colindex={at + 1}
                class={`${column.kind} ${isNumber ? 'number' : ''}`}
                style={{ left: px(left), width: px(width) }}
                title={column.name}
                aria-sort={order?.column === at - 1 ? order.direction : undefined}
              >
                {onSort ? <SortButton name={column.name} column={at - 1} order={order} onSort={onSort} /> : column.name}
              </div>
            ))}
          </div>
        </div>
        <div class="body" role="rowgroup" style={{ height: px(size * ROW_PX), width: px(width) }}>
          {Array.from({ length: Math.max(0, end - first) }, (_, index) => first + index).map((row) => (
            <div
              key={row}
              id={`${id}-${row}`}
              role="row"
              aria-rowindex={row + 2}
              aria-selected={row === current}
              style={{ top: px(row * ROW_PX) }}
              onClick={() => setCurrent(row)}
            >
              <div
                role="rowheader"
                aria-colindex={1}
                class="row-number"
                style={{ width: px(numberPx) }}
                title="Show the whole row"
                onClick={() => setOpened(row)}
              >
                {row + 1}
              </div>
              <div role="presentation" class="cells">
                {columns.map((placed) => (
                  <Value key={placed.at} table={table} mark={mark} row={row} placed={placed} zone={zone} />
                ))}
              </div>
            </div>
          ))}
        </div>
      </div>
      {opened !== undefined && <Record table={table} row={opened} onClose={() => setOpened(undefined)} />}
    </>
  )
}
