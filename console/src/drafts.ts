import { credentials } from './server/session'
import { Shared, useShared } from './shared'

const drafts = new Map<string, Shared<unknown>>()

// The next person at this tab must not see what the last one typed.
let author = credentials.value?.user
credentials.listen(() => {
  const user = credentials.value?.user
  if (author !== undefined && author !== user) for (const draft of drafts.values()) draft.value = undefined
  author = user
})

/** A draft for use outside of a component. */
export function draftOf<T>(key: string): Shared<T | undefined> {
  const draft = drafts.get(key) ?? new Shared<unknown>(undefined)
  drafts.set(key, draft)
  return draft as Shared<T | undefined>
}

/** Like `useState`, but the value survives a visit to another page. It is kept in memory until its author signs out. */
export function useDraft<T>(key: string, initial: T): [T, (value: T) => void] {
  const draft = draftOf<T>(key)
  const setDraft = (value: T): void => {
    draft.value = value
  }
  return [useShared(draft) ?? initial, setDraft]
}
