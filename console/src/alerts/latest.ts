/** What the latest points of its series say about an alert. */
import { sumDuration } from '../admin/durations'
import type { Cell } from '../server/query'
import type { Definition } from './definition'

export interface LatestPoint {
  time: number
  value: Cell | undefined
}

/** Whether the condition is true of a series right now. */
export function meetsCondition(definition: Definition, { time, value }: LatestPoint, now: number): boolean {
  const { condition, valueType, atLeast, offset } = definition
  if (condition === 'silent') return now - time > sumDuration(offset) + sumDuration(atLeast)
  if (condition === 'above') return Number(value) > Number(definition.value)
  if (condition === 'below') return Number(value) < Number(definition.value)

  const isEqual =
    valueType === 'number' ? Number(value) === Number(definition.value) : String(value) === definition.value
  return isEqual === (condition === 'is')
}

/** The age of the newest point, if points that arrive so late would be too old for the alert's runs. */
export function suspiciousAge(definition: Definition, latest: LatestPoint[], now: number): number | undefined {
  const { condition, atLeast, calm, offset } = definition
  const newest = latest.reduce((time, point) => Math.max(time, point.time), Number.NEGATIVE_INFINITY)
  const tolerated = sumDuration(offset) + sumDuration(condition === 'silent' ? atLeast : calm)
  return latest.length > 0 && now - newest > tolerated ? now - newest : undefined
}
