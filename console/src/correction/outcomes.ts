/** What a removal will do, and what has become of it or of its undo, in words. */
import { counted } from '../format'
import type { ChartTable } from './listing'
import { type Reading, tagsText } from './readings'

export interface Counts {
  changed: number
  /** Somebody has given these another content. */
  skipped: number
  expired: number
  /** These were gone before the removal. */
  missing?: number
}

/** `subject` names the measurement and its bucket. */
export function outcomeText(verb: 'Removed' | 'Restored', counts: Counts, subject: string): string {
  const skips: [count: number, reason: string][] = [
    [counts.skipped, 'somebody has overwritten meanwhile'],
    [counts.expired, 'the retention policy no longer keeps'],
    [counts.missing ?? 0, 'the node no longer had'],
  ]
  const notes = skips
    .filter(([count]) => count > 0)
    .map(([count, reason]) => `Skipped ${counted(count, 'reading')} that ${reason}.`)
  return [`${verb} ${counted(counts.changed, 'reading')} of ${subject}.`, ...notes].join(' ')
}

/** Says what goes and how it comes back, and then only those consequences that apply. */
export function removalLead(
  table: Pick<ChartTable, 'measurement' | 'mayHaveRollUps'>,
  readings: Reading[],
  database: string,
): string {
  const sensors = [...new Set(readings.map(({ series }) => tagsText(series)))]
  const which = sensors.length > 1 ? `${sensors.length} series` : sensors[0]
  const subject = `“${table.measurement}”${which ? ` (${which})` : ''}`

  return [
    `This removes only ${counted(readings.length, 'reading')} of ${subject} from the database ${database}.`,
    'You can then undo that on this page.',
    table.mayHaveRollUps && 'Roll-ups that were already computed do not change.',
  ]
    .filter(Boolean)
    .join(' ')
}
