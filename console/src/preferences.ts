/** Choices that the browser remembers. If it blocks storage, they last until the page is reloaded. */

export function readPreference(key: string): string | undefined {
  try {
    return localStorage.getItem(key) ?? undefined
  } catch {
    return undefined
  }
}

export function writePreference(key: string, value: string): void {
  try {
    localStorage.setItem(key, value)
  } catch {
    // The choice is in effect anyway.
  }
}
