/** What an import did, in one sentence and as a chart. */
import { counted } from '../format'
import { rangeText } from '../influxql/range'
import type { Report } from '../server/import'

export interface Summary {
  level: 'good' | 'doubtful' | 'bad'
  text: string
}

export function summarize({ written, refused, csv, overlap }: Report): Summary {
  const merged = overlap?.merged ?? 0
  // It is unknown whether the rejected lines are among the merged ones.
  const points = csv?.points ?? written - Math.max(merged - refused, 0)
  const isExact = csv?.exact ?? (overlap !== undefined && !(merged && refused))
  const details = [`${isExact ? '' : 'at most '}${counted(points, 'point')} written`]
  if (refused) details.push(`${counted(refused, 'line')} rejected`)
  if (csv?.conflicts) details.push(`${counted(csv.conflicts, 'row')} overwrote different values of earlier rows`)
  if (overlap?.conflicts)
    details.push(`${counted(overlap.conflicts, 'line')} overwrote different values of earlier lines`)
  if (overlap && merged > overlap.conflicts)
    details.push(`${counted(merged - overlap.conflicts, 'line')} merged into earlier points`)
  if (csv && csv.replaced > csv.conflicts) details.push(counted(csv.replaced - csv.conflicts, 'duplicate row'))
  if (csv?.empty_rows) details.push(`${counted(csv.empty_rows, 'row')} without values`)
  if (!written) return { level: 'bad', text: `${['Nothing was written', ...details.slice(1)].join(', ')}.` }
  if (refused || csv?.conflicts || overlap?.conflicts)
    return { level: 'doubtful', text: `Incomplete: ${details.join(', ')}.` }
  return { level: 'good', text: `${details.join(', ')}.` }
}

/** A shorter range is widened by this much on each side, so that the axis shows a readable time. */
const MIN_RANGE_MS = 1000

/** The parameters of the Query page that chart what was imported. */
export function chartParameters({ first_measurement: first }: Report): Record<string, string | undefined> {
  if (!first) return {}
  const margin = first.end_ms - first.start_ms < MIN_RANGE_MS ? MIN_RANGE_MS : 0
  const range = rangeText({ from: first.start_ms - margin, to: first.end_ms + margin })
  return { measurement: first.name, field: first.numeric_field ?? undefined, range }
}
