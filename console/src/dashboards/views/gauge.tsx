import type { JSX } from 'preact'
import { legendValue } from '../../chart/labels'
import { type CellModel, GAUGE_LIMITS, type Threshold } from '../model'
import { reachedThreshold, thresholdsOf, valueText } from './numbers'

/** The size of the value's text, and how many characters fit at that size. */
const TEXT = { size: 26, fittingLength: 8 }

/** How many parts of the scale have a colour of their own if it is blended. */
const BLEND_STEPS = 32

/** A part of the half circle, in shares of its length. */
function Arc(props: { from: number; to: number; radius: number; width: number; colour: string }): JSX.Element {
  const { from, to, radius, width, colour } = props
  const point = (share: number): string =>
    `${-radius * Math.cos(share * Math.PI)} ${-radius * Math.sin(share * Math.PI)}`

  return (
    <path
      d={`M ${point(from)} A ${radius} ${radius} 0 0 1 ${point(to)}`}
      style={{ fill: 'none', stroke: colour, strokeWidth: `${width}px` }}
    />
  )
}

/** The parts of the scale. As in InfluxDB, a gauge without thresholds blends the colours of its limits. */
function zonesOf(cell: CellModel): Threshold[] {
  const zones = thresholdsOf(cell, 'min', 'threshold')
  const [min] = thresholdsOf(cell, 'min')
  const [max] = thresholdsOf(cell, 'max')
  if (!min || !max || zones.length > 1) return zones

  return Array.from({ length: BLEND_STEPS }, (_, step) => ({
    ...min,
    value: min.value + (step / BLEND_STEPS) * (max.value - min.value),
    colour: `color-mix(in oklab, ${min.colour}, ${max.colour} ${(100 * step) / (BLEND_STEPS - 1)}%)`,
    isBase: step === 0,
  }))
}

export function Gauge({ value, cell }: { value: number | bigint; cell: CellModel }): JSX.Element {
  const min = thresholdsOf(cell, 'min')[0]?.value ?? GAUGE_LIMITS.min
  const max = thresholdsOf(cell, 'max')[0]?.value ?? GAUGE_LIMITS.max
  const share = (point: number): number => Math.min(Math.max((point - min) / (max - min) || 0, 0), 1)

  const zones = zonesOf(cell)
  const colour = (reachedThreshold(value, zones) ?? zones[0])?.colour ?? 'var(--accent)'
  const text = valueText(value, cell)

  return (
    <svg class="gauge" viewBox="-104 -104 208 124" role="img" aria-label={`${text}, on a scale from ${min} to ${max}`}>
      {zones.map((zone, index) => (
        <Arc
          key={zone}
          from={share(zone.value)}
          to={share(zones[index + 1]?.value ?? max)}
          radius={99}
          width={4}
          colour={zone.colour}
        />
      ))}
      <Arc from={0} to={1} radius={84} width={20} colour="var(--line)" />
      <Arc from={0} to={share(Number(value))} radius={84} width={20} colour={colour} />
      <text y={-4} style={{ fontSize: `${TEXT.size * Math.min(1, TEXT.fittingLength / text.length)}px` }}>
        {text}
      </text>
      <text class="limit" x={-100} y={15} style={{ textAnchor: 'start' }}>
        {legendValue(min)}
      </text>
      <text class="limit" x={100} y={15} style={{ textAnchor: 'end' }}>
        {legendValue(max)}
      </text>
    </svg>
  )
}
