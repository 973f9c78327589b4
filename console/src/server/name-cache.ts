/** Keeps the names for completions for a while, so that not every letter causes a request. */
import { accessRevision, credentials } from './session'

const LIFETIME_MS = 60_000
const MAX_ENTRIES = 500

const cache = new Map<string, { loadedAt: number; names: Promise<unknown[]> }>()

// Another user may see other names, and a change may have created some.
credentials.listen(() => cache.clear())
accessRevision.listen(() => cache.clear())

/** If the node refuses the names, there are none to choose. */
export function cachedNames<T>(key: unknown[], load: () => Promise<T[]>): Promise<T[]> {
  const keyText = JSON.stringify(key)
  const entry = cache.get(keyText)
  if (entry && Date.now() - entry.loadedAt < LIFETIME_MS) return entry.names as Promise<T[]>

  const names = load().catch(() => [])
  if (cache.size >= MAX_ENTRIES) cache.clear()
  cache.set(keyText, { loadedAt: Date.now(), names })
  return names
}
