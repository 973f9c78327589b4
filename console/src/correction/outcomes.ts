/** What has become of a removal or of its undo, in words. */
import { counted } from '../format'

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
