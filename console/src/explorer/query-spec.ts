import { type Range, rangeOf } from '../influxql/range'
import { type Language, languageOf } from '../language'

/** Statements with everything needed to run them. Links, the history and saved queries all have this shape. */
export interface QuerySpec {
  lang?: string
  db?: string
  rp?: string
  range?: string
  /** Seconds between automatic runs. */
  refresh?: string
  q?: string
  /** The schema tree's `Selection` as JSON. */
  selection?: string
}

export const DEFAULT_RANGE = '1h'

const KEYS = ['lang', 'db', 'rp', 'range', 'refresh', 'q', 'selection'] as const

export const timeRange = (spec: QuerySpec): Range => rangeOf(spec.range ?? DEFAULT_RANGE) ?? { last: DEFAULT_RANGE }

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
  const { lang, ...others } = toQuerySpec(spec)
  return lang === 'influxql' ? { ...others } : { lang, ...others }
}
