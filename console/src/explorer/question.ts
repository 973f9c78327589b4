import { type Range, rangeOf } from '../influxql/range'
import { type Language, languageOf } from '../language'

/** Statements with everything needed to run them. Links, the history and saved queries all have this shape. */
export interface Question {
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

export const timeRange = (question: Question): Range =>
  rangeOf(question.range ?? DEFAULT_RANGE) ?? { last: DEFAULT_RANGE }

/** Takes the valid members of a link's parameters or a stored entry, and fixes the language. */
export function toQuestion(source: object): Question & { lang: Language } {
  const values = new Map<string, unknown>(Object.entries(source))
  const question: Question = {}
  for (const key of KEYS) {
    const value = values.get(key)
    if (typeof value === 'string' && value) question[key] = value
  }
  return { ...question, lang: languageOf(question) }
}

/** The parameters of the question's link. InfluxQL is the default for a link that has a statement. */
export function linkParameters(question: Question): Record<string, string> {
  const { lang, ...others } = toQuestion(question)
  return lang === 'sql' ? { lang, ...others } : { ...others }
}
