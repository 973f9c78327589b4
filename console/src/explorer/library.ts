/**
 * The history and the saved queries. They live in the browser's local storage, separately for each user and node, and
 * are read anew for every change because other tabs write them too.
 */
import { hasPassword } from '../influxql/statements'
import { readPreference } from '../preferences'
import { nodeUrl } from '../server/request'
import { credentials } from '../server/session'
import { Shared } from '../shared'
import { type QuerySpec, toQuerySpec } from './query-spec'

export type LibrarySection = 'history' | 'saved'

export interface Entry {
  /** Empty in the history. */
  name: string
  spec: QuerySpec
}

const MAX_HISTORY_ENTRIES = 100

/** Why the latest statement is missing from the history. */
export const historyError = new Shared<Error | undefined>(undefined)

const storageKey = (section: LibrarySection): string =>
  JSON.stringify([section, nodeUrl(), credentials.value?.user ?? null])

/** An entry follows the viewer's time zone, even if it came from a link with another one. */
export function readEntries(section: LibrarySection): Entry[] {
  try {
    const entries: Entry[] = JSON.parse(readPreference(storageKey(section)) ?? '[]')
    return entries.map(({ name, spec }) => ({ name: String(name), spec: toQuerySpec({ ...spec, zone: undefined }) }))
  } catch {
    return []
  }
}

export function writeEntries(section: LibrarySection, entries: Entry[]): void {
  try {
    localStorage.setItem(storageKey(section), JSON.stringify(entries))
  } catch (cause) {
    throw new Error("The browser's storage is full or blocked. Clear the history, or allow this site to store data.", {
      cause,
    })
  }
}

const isSameStatement = (a: QuerySpec, b: QuerySpec): boolean => a.q === b.q && a.db === b.db && a.lang === b.lang

/** Puts a query at the top of the history, in place of `replaced` if that is at the top now. */
export function addToHistory(spec: QuerySpec, replaced?: QuerySpec): void {
  if (!spec.q?.trim() || hasPassword(spec.q)) return
  const added = toQuerySpec(spec)
  const others = readEntries('history').filter(
    (entry, index) =>
      !isSameStatement(entry.spec, added) && !(index === 0 && replaced && isSameStatement(entry.spec, replaced)),
  )
  try {
    writeEntries('history', [{ name: '', spec: added }, ...others].slice(0, MAX_HISTORY_ENTRIES))
    historyError.value = undefined
  } catch (error) {
    historyError.value = error as Error
  }
}

/** Saves a query under a name, replacing the one that had the name. */
export function saveQuery(name: string, spec: QuerySpec): void {
  if (hasPassword(spec.q ?? '')) throw new Error('A statement that may contain a password cannot be saved.')
  const others = readEntries('saved').filter((entry) => entry.name !== name)
  const entries = [...others, { name, spec }].sort((a, b) => a.name.localeCompare(b.name))
  writeEntries('saved', entries)
}
