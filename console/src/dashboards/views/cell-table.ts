/** Puts the rows of all of a cell's series into one table, with the columns that the cell's options choose. */
import type { Order } from '../../parts/grid'
import { isNumber, isTime } from '../../result/lines'
import { type Column, cellText, Table } from '../../result/table'
import type { Cell } from '../../server/query'
import { columnNames } from '../../sql/csv'
import type { Zone } from '../../time/zone'
import { type CellModel, isFromQueryPage } from '../model'
import { numberText, withoutFloatError } from './numbers'

class CellTable extends Table {
  private readonly isRounded: boolean

  constructor(private readonly options: CellModel) {
    // As in the result of SQL, the columns keep their order, and any of them may have times.
    super('sql')
    this.isRounded = isFromQueryPage(options)
  }

  override text(row: number, column: Column, zone: Zone): string {
    const cell = this.cell(row, column)
    if (!isNumber(cell)) return super.text(row, column, zone)

    const { decimalPlaces, suffix } = this.options
    if (decimalPlaces !== undefined) return numberText(cell, this.options) + suffix

    // A template's table keeps all digits, as it does in InfluxDB.
    return cellText(this.isRounded && typeof cell === 'number' ? withoutFloatError(cell) : cell) + suffix
  }
}

/** The columns that the options list come first. One that they list without `visible` is hidden. */
function shownColumns(tables: Table[], cell: CellModel): { name: string; heading: string }[] {
  const present = new Set(tables.flatMap(({ columns }) => columns.map(({ name }) => name)))
  const options = new Map(cell.columns.map((option) => [option.name, option]))

  return [...new Set([...options.keys(), ...present])]
    .filter((name) => present.has(name) && (!options.has(name) || options.get(name)?.isVisible))
    .map((name) => ({ name, heading: options.get(name)?.heading || name }))
}

function compare(a: Cell, b: Cell): number {
  const key = (cell: Cell): number | bigint | string => {
    if (isNumber(cell)) return cell
    return isTime(cell) ? Date.parse(cell as string) : cellText(cell)
  }

  const [first, second] = [key(a), key(b)]
  return Number(first > second) - Number(first < second)
}

/** The viewer's `order` replaces that of the cell's options. */
export function cellTable(tables: Table[], cell: CellModel, order?: Order): Table {
  const shown = shownColumns(tables, cell)
  const sortBy = shown[order?.column ?? -1]?.name ?? cell.sortBy
  const sign = order?.direction === 'descending' ? -1 : 1

  const rows = tables.flatMap((table) => {
    const columnNamed = (name: string): Column | undefined => table.columns.find((column) => column.name === name)
    const columns = shown.map(({ name }) => columnNamed(name))
    const sortColumn = columnNamed(sortBy)
    const read = (row: number, column: Column | undefined): Cell => (column && table.cell(row, column)) ?? null

    return Array.from({ length: table.size }, (_, row) => ({
      sortKey: read(row, sortColumn),
      values: columns.map((column) => read(row, column)),
    }))
  })
  if (sortBy) rows.sort((a, b) => sign * compare(a.sortKey, b.sortKey))

  const joined = new CellTable(cell)
  joined.add({ columns: columnNames(shown.map(({ heading }) => heading)), values: rows.map(({ values }) => values) })
  return joined
}
