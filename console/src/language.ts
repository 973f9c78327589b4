import { readPreference, writePreference } from './preferences'

export type Language = 'influxql' | 'sql' | 'flux'

const STORAGE_KEY = 'language'

/** The language of a link or a history entry. A statement without one is InfluxQL; an empty editor gets the last choice. */
export function languageOf({ lang, q }: { lang?: string; q?: string }): Language {
  const name = lang ?? (q ? undefined : readPreference(STORAGE_KEY))
  return name === 'sql' || name === 'flux' ? name : 'influxql'
}

export function rememberLanguage(language: Language) {
  writePreference(STORAGE_KEY, language)
}
