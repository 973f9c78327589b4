/** The fields for a cell's options. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { SelectField, TextField } from '../../parts/form-fields'
import type { Table } from '../../result/table'
import type { DashboardCell } from '../document'
import { type CellModel, DECIMAL_PLACES_MAX, isChart, isSingleValue, showsRanking } from '../model'
import {
  COLOURS,
  editableThresholds,
  LOOKS,
  type Look,
  limitOf,
  lookOf,
  unitOf,
  type ValueAxis,
  withColour,
  withDecimalPlaces,
  withLimit,
  withLook,
  withNewThreshold,
  withoutEntry,
  withUnit,
} from './edits'
import { suggestedLimits, suggestedUnit } from './suggestions'

/** `runsQueries` says whether the preview should run the queries. */
export type Edit = (change: (cell: DashboardCell) => DashboardCell, runsQueries?: boolean) => void

interface Props {
  cell: CellModel
  /** What the preview shows. */
  tables: Table[]
  edit: Edit
}

interface NumberProps {
  label: string
  value: number | undefined
  /** If given, the value is a whole number from 0 to this one. */
  countMax?: number
  isRequired?: boolean
  onChange(value: number | undefined): void
}

/** It keeps a text such as `-` or `1.0` while the user types. The form refuses to save one that is no number. */
function NumberField({ label, value, countMax, isRequired, onChange }: NumberProps): JSX.Element {
  const [typed, setTyped] = useState<string>()
  const type = ({ value: text, validity, valueAsNumber }: HTMLInputElement): void => {
    setTyped(text)
    if (validity.valid) onChange(text === '' ? undefined : valueAsNumber)
  }

  return (
    <label>
      {label}
      <input
        type="number"
        {...(countMax === undefined ? { step: 'any' } : { min: 0, max: countMax })}
        required={isRequired}
        value={typed ?? value ?? ''}
        onInput={(event) => type(event.currentTarget)}
        onBlur={(event) => event.currentTarget.validity.valid && setTyped(undefined)}
      />
    </label>
  )
}

function AxisFields({ cell, tables, edit, axis }: Props & { axis: ValueAxis }): JSX.Element {
  const named = (name: string): string => (axis === 'y2' ? `Right ${name.toLowerCase()}` : name)
  const unit = unitOf(cell, axis)
  const likelyUnit = suggestedUnit(cell.queries.find(({ isOnRightAxis }) => isOnRightAxis === (axis === 'y2')))
  const lacksLimits = cell.kind === 'Gauge' && limitOf(cell, axis, 'max') === undefined
  const limits = lacksLimits ? suggestedLimits(tables) : undefined

  const limitField = (limit: 'min' | 'max', name: string): JSX.Element => (
    <NumberField
      label={named(name)}
      value={limitOf(cell, axis, limit)}
      onChange={(value) => edit((cell) => withLimit(cell, axis, limit, value))}
    />
  )
  return (
    <>
      <TextField label={named('Unit')} value={unit} onChange={(unit) => edit((cell) => withUnit(cell, axis, unit))} />
      {likelyUnit && !unit && (
        <button type="button" onClick={() => edit((cell) => withUnit(cell, axis, likelyUnit))}>
          Use {likelyUnit}
        </button>
      )}
      {((isChart(cell) && !showsRanking(cell)) || cell.kind === 'Gauge') && (
        <div class="field-row">
          {limitField('min', 'Lower limit')}
          {limitField('max', 'Upper limit')}
        </div>
      )}
      {limits && (
        <button
          type="button"
          onClick={() => edit((cell) => withLimit(withLimit(cell, axis, 'min', limits.min), axis, 'max', limits.max))}
        >
          Use {limits.min} to {limits.max}
        </button>
      )}
    </>
  )
}

function Thresholds({ cell, edit }: Props): JSX.Element {
  return (
    <>
      {editableThresholds(cell).map(({ index, value, colour }, rank) => (
        <div key={index} class="field-row">
          <NumberField
            label={`Threshold ${rank + 1}`}
            isRequired
            value={value}
            onChange={(value) => edit((cell) => withColour(cell, index, { value }))}
          />
          <SelectField
            label={`Colour ${rank + 1}`}
            value={colour}
            options={Object.entries(COLOURS).map(([name, hex]) => [hex, name])}
            onChange={(hex) => edit((cell) => withColour(cell, index, { hex, name: undefined }))}
          />
          <button
            type="button"
            aria-label={`Remove threshold ${rank + 1}`}
            onClick={() => edit((cell) => withoutEntry(cell, 'colors', index))}
          >
            ✕
          </button>
        </div>
      ))}
      <button type="button" onClick={() => edit(withNewThreshold)}>
        Add a threshold
      </button>
    </>
  )
}

export function Options(props: Props): JSX.Element {
  const { cell, edit } = props
  const hasNumbers = isChart(cell) || isSingleValue(cell) || cell.kind === 'Table'

  return (
    <>
      <SelectField
        label="Kind"
        value={lookOf(cell) ?? cell.storedKind}
        options={Object.keys(LOOKS).map((look) => [look, look])}
        onChange={(look) => edit((cell) => withLook(cell, look as Look), true)}
      />
      {cell.kind !== 'Markdown' && (
        <TextField label="Title" value={cell.title} onChange={(name) => edit((cell) => ({ ...cell, name }))} />
      )}
      {hasNumbers && (
        <>
          <AxisFields {...props} axis="y" />
          <NumberField
            label="Decimals"
            countMax={DECIMAL_PLACES_MAX}
            value={cell.decimalPlaces}
            onChange={(count) => edit((cell) => withDecimalPlaces(cell, count))}
          />
        </>
      )}
      {isChart(cell) && cell.queries.some(({ isOnRightAxis }) => isOnRightAxis) && <AxisFields {...props} axis="y2" />}
      {(isSingleValue(cell) || cell.kind === 'Single_Stat_Plus_Line') && <Thresholds {...props} />}
    </>
  )
}
