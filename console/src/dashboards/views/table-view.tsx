import type { JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { Grid, type Order } from '../../parts/grid'
import { isNumber } from '../../result/lines'
import type { Table } from '../../result/table'
import type { Cell } from '../../server/query'
import { type CellModel, cellName } from '../model'
import { cellTable } from './cell-table'
import { reachedThreshold, thresholdsOf } from './numbers'
import { coloured } from './single-value'

export function TableView({ tables, cell }: { tables: Table[]; cell: CellModel }): JSX.Element {
  const [order, setOrder] = useState<Order>()
  const table = useMemo(() => cellTable(tables, cell, order), [tables, cell, order])
  const thresholds = thresholdsOf(cell, 'text', 'background')

  // Every table has a base colour, usually white. It means something only beside other thresholds.
  const mark = (value: Cell | undefined, text: string): JSX.Element => {
    const threshold = isNumber(value) && thresholds.length > 1 ? reachedThreshold(value, thresholds) : undefined
    return <span {...coloured(threshold)}>{text}</span>
  }

  return (
    <Grid
      table={table}
      size={table.size}
      label={`Rows of ${cellName(cell)}`}
      mark={mark}
      order={order}
      onSort={setOrder}
    />
  )
}
