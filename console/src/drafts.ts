import { credentials } from './server/session'
import { Shared, useShared } from './shared'

/** Names what a draft would lose, such as `The alert “Freezer”`. Returns `undefined` if it has no changes. */
type Describe<T> = (value: T) => string | undefined

const drafts = new Map<string, Shared<unknown>>()
/** Only the drafts that are worth a question have an entry. A search text is not. */
const descriptions = new Map<string, () => string | undefined>()

// The next person at this tab must not see what the last one typed.
let author = credentials.value?.user
credentials.listen(() => {
  const user = credentials.value?.user
  if (author !== undefined && author !== user) for (const draft of drafts.values()) draft.value = undefined
  author = user
})

/** A draft for use outside of a component. */
export function draftOf<T>(key: string, describe?: Describe<T>): Shared<T | undefined> {
  const draft = drafts.get(key) ?? new Shared<unknown>(undefined)
  drafts.set(key, draft)
  if (describe) descriptions.set(key, () => (draft.value === undefined ? undefined : describe(draft.value as T)))
  return draft as Shared<T | undefined>
}

/** What signing out would lose. */
export const unsavedEdits = (): string[] => [...descriptions.values()].flatMap((describe) => describe() ?? [])

/** Like `useState`, but the value survives a visit to another page. It is kept in memory until its author signs out. */
export function useDraft<T>(key: string, initial: T, describe?: Describe<T>): [T, (value: T) => void] {
  const draft = draftOf<T>(key, describe)
  const setDraft = (value: T): void => {
    draft.value = value
  }
  return [useShared(draft) ?? initial, setDraft]
}
