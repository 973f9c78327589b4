import type { CSSProperties, JSX } from 'preact'
import type { Cell } from '../../server/query'
import { useShared } from '../../shared'
import { zone as chosenZone, timeInZone } from '../../time/zone'
import type { CellModel, Threshold } from '../model'
import { reachedThreshold, thresholdsOf, valueText } from './numbers'

/** The attributes that give an element a threshold's colour. The style keeps its text readable in both colour schemes. */
export function coloured(threshold: Threshold | undefined, className = ''): { class: string; style?: CSSProperties } {
  if (!threshold) return { class: className }

  const part = threshold.type === 'background' ? 'coloured-ground' : 'coloured-text'
  return { class: `${className} ${part}`, style: { '--colour': threshold.colour } }
}

export function SingleValue({ value, cell }: { value: Cell; cell: CellModel }): JSX.Element {
  const zone = useShared(chosenZone)
  const text = valueText(typeof value === 'string' ? timeInZone(value, zone) : value, cell)
  const threshold = reachedThreshold(value, thresholdsOf(cell, 'text', 'background'))

  return (
    <div {...coloured(threshold, 'single-value')}>
      <span style={{ '--characters': text.length }} title={text}>
        {text}
      </span>
    </div>
  )
}
