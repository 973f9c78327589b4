/** What the latest points of its series say about an alert. */
import { sumDuration } from '../admin/durations'
import type { Cell } from '../server/query'
import type { Definition } from './definition'

export interface LatestPoint {
  tags: Record<string, string>
  time: number
  value: Cell | undefined
}

/** Whether the condition is true of a series right now. */
function meetsCondition(definition: Definition, { time, value }: LatestPoint, now: number): boolean {
  const { condition, valueType, atLeast, offset } = definition
  if (condition === 'silent') return now - time > sumDuration(offset) + sumDuration(atLeast)
  if (condition === 'above') return Number(value) > Number(definition.value)
  if (condition === 'below') return Number(value) < Number(definition.value)

  const isEqual =
    valueType === 'number' ? Number(value) === Number(definition.value) : String(value) === definition.value
  return isEqual === (condition === 'is')
}

/** The series that the alert counts as one, each group with its newest point first. */
export function groupBySubject(latest: LatestPoint[], ignoredTags: string[]): LatestPoint[][] {
  const groups = new Map<string, LatestPoint[]>()
  for (const point of [...latest].sort((a, b) => b.time - a.time)) {
    const subject = JSON.stringify(Object.entries(point.tags).filter(([tag]) => !ignoredTags.includes(tag)))
    const group = groups.get(subject) ?? []
    group.push(point)
    groups.set(subject, group)
  }
  return [...groups.values()]
}

/** The newest point of a subject counts. Of several with the same time, one that meets the condition does. */
export const subjectMeetsCondition = (definition: Definition, group: LatestPoint[], now: number): boolean =>
  group.some((point) => point.time === group[0]?.time && meetsCondition(definition, point, now))

/** The ignored tags that tell series apart whose latest points have the same time. */
export function simultaneousTags(groups: LatestPoint[][]): string[] {
  const differences = (point: LatestPoint, other: LatestPoint | undefined): string[] =>
    other?.time === point.time ? Object.keys(point.tags).filter((tag) => point.tags[tag] !== other.tags[tag]) : []
  return [...new Set(groups.flatMap((group) => group.flatMap((point, index) => differences(point, group[index + 1]))))]
}

/** The age of the newest point, if points that arrive so late would be too old for the alert's runs. */
export function suspiciousAge(definition: Definition, latest: LatestPoint[], now: number): number | undefined {
  const { condition, atLeast, calm, offset } = definition
  const newest = latest.reduce((time, point) => Math.max(time, point.time), Number.NEGATIVE_INFINITY)
  const tolerated = sumDuration(offset) + sumDuration(condition === 'silent' ? atLeast : calm)
  return latest.length > 0 && now - newest > tolerated ? now - newest : undefined
}
