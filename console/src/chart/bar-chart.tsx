import type { JSX } from 'preact'
import { count, counted } from '../format'
import { type Bars, barExtent } from '../result/bars'
import { legendValue } from './labels'

type ValueText = (value: number) => string

function Bar({
  value,
  all,
  valueText,
}: {
  value: number | undefined
  all: number[]
  valueText: ValueText
}): JSX.Element {
  const extent = value === undefined ? undefined : barExtent(value, all)
  return (
    <>
      <span class="track">
        {extent && <span style={{ marginLeft: `${extent.start}%`, width: `${extent.length}%` }} />}
      </span>
      <span class="value">{value !== undefined && valueText(value)}</span>
    </>
  )
}

/** A ranking. Each column of numbers has an axis of its own, because they rarely have the same unit. */
export function BarChart({ bars, valueText = legendValue }: { bars: Bars; valueText?: ValueText }): JSX.Element {
  const { names, rows, total } = bars
  const columns = names.map((name, index) => ({ name, all: rows.flatMap(({ values }) => values[index] ?? []) }))
  return (
    <>
      <div
        class="bar-charts"
        role="img"
        aria-label={`Bars for ${counted(rows.length, 'row')}. The table has the values.`}
      >
        {columns.map(({ name, all }, index) => (
          <div key={name} class="bars">
            <small>{name}</small>
            {rows.map(({ label, values }) => (
              <div key={label}>
                <span class="label" title={label}>
                  {label}
                </span>
                <Bar value={values[index]} all={all} valueText={valueText} />
              </div>
            ))}
          </div>
        ))}
      </div>
      {rows.length < total.rows && (
        <p class="note hint">
          Only {count(rows.length)} of {counted(total.rows, 'row')} are drawn.
        </p>
      )}
      {names.length < total.columns && (
        <p class="note hint">Only the first {names.length} columns of numbers are drawn.</p>
      )}
    </>
  )
}
