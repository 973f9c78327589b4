/**
 * The history and the saved queries. They live in the browser's local storage, separately for each user and node, and
 * are read anew for every change because other tabs write them too.
 */
import { hasPassword } from '../influxql/statements'
import { readPreference } from '../preferences'
import { nodeUrl } from '../server/request'
import { credentials } from '../server/session'
import { Shared } from '../shared'
import { type Question, toQuestion } from './question'

export type Shelf = 'history' | 'saved'

export interface Entry {
  /** Empty in the history. */
  name: string
  question: Question
}

const MAX_HISTORY_ENTRIES = 100

/** Why the latest statement is missing from the history. */
export const historyError = new Shared<Error | undefined>(undefined)

const storageKey = (shelf: Shelf): string => JSON.stringify([shelf, nodeUrl(), credentials.value?.user ?? null])

export function readEntries(shelf: Shelf): Entry[] {
  try {
    const entries: Entry[] = JSON.parse(readPreference(storageKey(shelf)) ?? '[]')
    return entries.map(({ name, question }) => ({ name: String(name), question: toQuestion(question) }))
  } catch {
    return []
  }
}

export function writeEntries(shelf: Shelf, entries: Entry[]): void {
  try {
    localStorage.setItem(storageKey(shelf), JSON.stringify(entries))
  } catch (cause) {
    throw new Error("The browser's storage is full or blocked. Clear the history, or allow this site to store data.", {
      cause,
    })
  }
}

const isSameStatement = (a: Question, b: Question): boolean => a.q === b.q && a.db === b.db && a.lang === b.lang

/** Puts a question at the top of the history, in place of `replaced` if that is at the top now. */
export function addToHistory(question: Question, replaced?: Question): void {
  if (!question.q?.trim() || hasPassword(question.q)) return
  const added = toQuestion(question)
  const others = readEntries('history').filter(
    (entry, index) =>
      !isSameStatement(entry.question, added) &&
      !(index === 0 && replaced && isSameStatement(entry.question, replaced)),
  )
  try {
    writeEntries('history', [{ name: '', question: added }, ...others].slice(0, MAX_HISTORY_ENTRIES))
    historyError.value = undefined
  } catch (error) {
    historyError.value = error as Error
  }
}

/** Saves a question under a name, replacing the one that had the name. */
export function saveQuery(name: string, question: Question): void {
  if (hasPassword(question.q ?? '')) throw new Error('A statement that may contain a password cannot be saved.')
  const others = readEntries('saved').filter((entry) => entry.name !== name)
  const entries = [...others, { name, question }].sort((a, b) => a.name.localeCompare(b.name))
  writeEntries('saved', entries)
}
