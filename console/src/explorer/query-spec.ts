import { type Range, rangeOf } from '../influxql/range'
import { type Language, languageOf } from '../language'
import { isKnownZone } from '../time/calendar'

/** Statements with everything needed to run them. Links, the history and saved queries all have this shape. */
export interface QuerySpec {
  lang?: string
  db?: string
  rp?: string
  range?: string
  /** The time zone that a link has given for a range such as Yesterday. */
  zone?: string
  /** Seconds between automatic runs. */
  refresh?: string
  q?: string
  /** The schema tree's `Selection` as JSON. */
  selection?: string
}

export const DEFAULT_RANGE = '1h'

const KEYS = ['lang', 'db', 'rp', 'range', 'zone', 'refresh', 'q', 'selection'] as const

/** A range such as Yesterday is that of the address's zone, so that everybody who gets the address sees the same sums. */
export function timeRange({ range = DEFAULT_RANGE, zone: timeZone }: QuerySpec): Range {
  const chosen = rangeOf(range) ?? { last: DEFAULT_RANGE }
  return 'period' in chosen && timeZone && isKnownZone(timeZone) ? { ...chosen, timeZone } : chosen
}

/** The zone that a link needs in order to mean the same times everywhere. */
export const periodZone = (range: Range): string | undefined => ('period' in range ? range.timeZone : undefined)

/** Takes the valid members of a link's parameters or a stored entry, and fixes the language. */
export function toQuerySpec(source: object): QuerySpec & { lang: Language } {
  const values = new Map<string, unknown>(Object.entries(source))
  const spec: QuerySpec = {}
  for (const key of KEYS) {
    const value = values.get(key)
    if (typeof value === 'string' && value) spec[key] = value
  }
  return { ...spec, lang: languageOf(spec) }
}

/** The parameters of the query's link. InfluxQL is the default for a link that has a statement. */
export function linkParameters(spec: QuerySpec): Record<string, string> {
  const { lang, ...others } = toQuerySpec({ ...spec, zone: periodZone(timeRange(spec)) })
  return lang === 'influxql' ? { ...others } : { lang, ...others }
}
