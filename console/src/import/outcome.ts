/** Says in one sentence what an import did. */
import { counted } from '../format'
import type { Report } from '../server/import'

export interface Summary {
  level: 'good' | 'doubtful' | 'bad'
  text: string
}

export function summarize({ written, refused, csv }: Report): Summary {
  const points = csv?.points ?? written
  const details = [`${csv?.exact === false ? 'at most ' : ''}${counted(points, 'point')} written`]
  if (refused) details.push(`${counted(refused, 'line')} rejected`)
  if (csv?.conflicts) details.push(`${counted(csv.conflicts, 'row')} overwrote different values of earlier rows`)
  if (csv && csv.replaced > csv.conflicts) details.push(counted(csv.replaced - csv.conflicts, 'duplicate row'))
  if (csv?.empty_rows) details.push(`${counted(csv.empty_rows, 'row')} without values`)
  if (!written) return { level: 'bad', text: `${['Nothing was written', ...details.slice(1)].join(', ')}.` }
  if (refused || csv?.conflicts) return { level: 'doubtful', text: `Incomplete: ${details.join(', ')}.` }
  return { level: 'good', text: `${details.join(', ')}.` }
}
