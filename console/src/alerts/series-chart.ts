/** The chart of a series that fires or has fired. */
import type { Columns, Source } from '../explorer/lookup'
import { linkParameters } from '../explorer/query-spec'
import { type Selection, type TagFilter, tagColumns, withSelection } from '../explorer/selection'
import { regex } from '../influxql/quote'
import { rangeText } from '../influxql/range'
import type { SeriesState } from '../server/alerts'
import { MINUTE_MS } from '../time/zone'

/** The chart reaches so far to both sides. */
const MARGIN_MS = 60 * MINUTE_MS

/** For a silent series, the time of its last point. */
export function lastPointTime(value: string): number | undefined {
  const time = Date.parse(/^last point at (\S+Z)$/.exec(value)?.[1] ?? '')
  return Number.isNaN(time) ? undefined : time
}

/** Reads a text such as ` floor=2 room=living room`. It escapes nothing, so only the known tags tell where a value ends. */
function readTags(text: string, tags: string[]): TagFilter[] | undefined {
  const longestFirst = [...tags].sort((a, b) => b.length - a.length)
  // A subject that would end with a backslash has a space after it.
  const [start, ...pieces] = text.replace(/\\ $/, '\\').split(new RegExp(` (${longestFirst.map(regex).join('|')})=`))
  if (start) return undefined

  return pieces.flatMap((tag, index) => (index % 2 === 0 ? [{ tag, values: [pieces[index + 1] ?? ''] }] : []))
}

/**
 * The parameters of the query page for the points of a series around the time at which it fired. They are missing if the
 * alert has been changed to watch something else since.
 */
export function chartParameters(
  watched: Source & { field: string },
  { fields, tags }: Columns,
  { subject, since, value }: Pick<SeriesState, 'subject' | 'since' | 'value'>,
): Record<string, string> | undefined {
  const { database, policy, measurement } = watched
  const prefix = `${measurement} ${watched.field}`
  const field = fields.find(({ name }) => name === watched.field)
  const filters = subject.startsWith(prefix) ? readTags(subject.slice(prefix.length), tags) : undefined
  if (!field || !filters) return undefined

  const fieldNames = fields.map(({ name }) => name)
  const selection: Selection = {
    measurement,
    fields: [field],
    filters,
    groupBy: tags.filter((tag) => !filters.some((filter) => filter.tag === tag)),
    // A mean would hide the points that have fired.
    function: 'none',
    interval: 'auto',
    timeZone: 'UTC',
    tagColumns: tagColumns(fieldNames, tags),
  }
  const start = Math.min(since, lastPointTime(value) ?? since)
  const range = rangeText({ from: Math.floor(start - MARGIN_MS), to: Math.ceil(since + MARGIN_MS) })
  return linkParameters(withSelection({ lang: 'influxql', db: database, rp: policy, range }, selection))
}
