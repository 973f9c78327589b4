/** The dialog in which an administrator ticks the readings to remove. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { isNumeric } from '../explorer/selection'
import { counted } from '../format'
import { useLoaded } from '../loaded'
import { SelectField } from '../parts/form-fields'
import { type Column, List, Loading } from '../parts/list'
import { Modal } from '../parts/modal'
import { Problem } from '../parts/problem'
import { zone } from '../time/zone'
import type { ChartScope } from './chart-scope'
import { bucketText, type ChartTable, findTable, listReadings } from './listing'
import { ORDERS, type Order, placeKey, READINGS_MAX, type Reading, readingText, tagsText, timeText } from './readings'
import { askToRemove } from './removals'

interface Props {
  scope: ChartScope
  /** Called whenever a removal or its undo may have changed stored values. */
  onChange(): void
  onClose(): void
}

export function ReadingPicker(props: Props): JSX.Element {
  const { value: table, error, isLoading } = useLoaded('table', (signal) => findTable(props.scope, signal))
  return (
    <Modal title="Remove readings" onClose={props.onClose}>
      {isLoading && <Loading />}
      <Problem error={error} />
      {table && <Picker {...props} table={table} />}
    </Modal>
  )
}

/** Only numbers have a highest and a lowest value. */
function ordersFor({ fields }: ChartTable, field: string): readonly Order[] {
  const types = fields.find(({ name }) => name === field)?.types ?? []
  return types.some((type) => isNumeric({ name: field, type })) ? ORDERS : ['newest', 'oldest']
}

function Picker({ scope, table, onChange, onClose }: Props & { table: ChartTable }): JSX.Element {
  const fields = table.fields.map(({ name }) => name)
  const [field, setField] = useState(fields.includes(scope.field) ? scope.field : (fields[0] ?? ''))
  const [wantedOrder, setOrder] = useState('highest')
  // They stay ticked when the user lists another field or order.
  const [ticked, setTicked] = useState<Reading[]>([])

  const orders = ordersFor(table, field)
  const order = orders.find((other) => other === wantedOrder) ?? 'newest'
  const listed = useLoaded(`${order} ${field}`, (signal) => listReadings(scope, table, { field, order }, signal))

  const review = async (): Promise<void> => {
    if (await askToRemove(table, ticked, onChange)) onClose()
  }
  return (
    <div class="picker">
      <p>
        These are the raw readings of “{table.measurement}” in the database {bucketText(table.bucket)}, for the chart’s
        range and series. To list others, zoom into the chart first.
      </p>
      {scope.leftOut.length > 0 && (
        <p class="note">
          The list ignores these parts of the query: <code>{scope.leftOut.join('; ')}</code>
        </p>
      )}
      <div class="options">
        <SelectField label="Field" value={field} onChange={setField} options={fields.map((name) => [name, name])} />
        <SelectField
          label="List"
          value={order}
          onChange={setOrder}
          options={orders.map((name) => [name, `the ${READINGS_MAX} ${name}`])}
        />
      </div>
      <List
        label="Readings"
        loaded={listed}
        id={placeKey}
        columns={columnsFor(table, ticked, setTicked)}
        empty="This field has no readings in the chart’s range and series."
      />
      <footer>
        <span class="note" role="status">
          {counted(ticked.length, 'reading')} ticked
          {ticked.length === READINGS_MAX && ', which is the most for one removal'}
        </span>
        <button type="button" onClick={onClose}>
          Cancel
        </button>
        <button type="button" class="primary" disabled={!ticked.length} onClick={review}>
          Review…
        </button>
      </footer>
    </div>
  )
}

function columnsFor(table: ChartTable, ticked: Reading[], onTick: (ticked: Reading[]) => void): Column<Reading>[] {
  const tickedKeys = new Set(ticked.map(placeKey))
  const checkbox = (reading: Reading): JSX.Element => {
    const key = placeKey(reading)
    const isTicked = tickedKeys.has(key)
    const toggle = (): void =>
      onTick(isTicked ? ticked.filter((other) => placeKey(other) !== key) : [...ticked, reading])
    return (
      <label>
        <input
          type="checkbox"
          aria-label={readingText(reading, zone.value)}
          checked={isTicked}
          disabled={!isTicked && ticked.length === READINGS_MAX}
          onInput={toggle}
        />
        {reading.content}
      </label>
    )
  }
  const columns: Column<Reading>[] = [
    { name: 'Value', cell: checkbox },
    { name: 'Time', cell: ({ time }) => timeText(time, zone.value) },
  ]
  const tags: Column<Reading> = { name: 'Tags', kind: 'long', cell: ({ series }) => tagsText(series) }
  return table.tag_keys.length ? [...columns, tags] : columns
}
