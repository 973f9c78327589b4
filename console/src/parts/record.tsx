import type { Table } from '../result/table'
import { zone } from '../time/zone'
import { Modal } from './modal'

/** All values of one row, one below the other. */
export function Record({ table, row, onClose }: { table: Table; row: number; onClose(): void }) {
  return (
    <Modal title={`Row ${row + 1}`} onClose={onClose}>
      <dl class="record" tabIndex={0}>
        {table.columns.map((column) => {
          const cell = table.cell(row, column)
          return (
            <div key={`${column.kind} ${column.name}`}>
              <dt>{column.name}</dt>
              <dd>{cell === null ? <i>null</i> : table.text(row, column, zone.value)}</dd>
            </div>
          )
        })}
      </dl>
    </Modal>
  )
}
