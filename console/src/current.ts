import { useEffect, useState } from 'preact/hooks'
import { type Loaded, useLoaded } from './loaded'
import { signIn } from './server/session'

/** How long old values may stay on the page while a request for newer ones is pending. */
const RESPONSE_LIMIT_MS = 10_000
const OVERDUE = new Error(`The node has not responded for ${RESPONSE_LIMIT_MS / 1000} seconds. Still waiting…`)

/**
 * Like `useLoaded`, for status that must not be shown once it is out of date. When a refresh fails or hangs, as it does
 * on a frozen node, an error replaces the value until a refresh succeeds.
 */
export function useCurrent<T>(key: string, load: (signal: AbortSignal) => Promise<T>, every?: number): Loaded<T> {
  const [overdueKey, setOverdueKey] = useState<string>()
  const watchedLoad = async (signal: AbortSignal): Promise<T> => {
    const timer = setTimeout(() => {
      // A request that waits for the user to sign in is not the node's fault.
      if (!signal.aborted && !signIn.value) setOverdueKey(key)
    }, RESPONSE_LIMIT_MS)
    try {
      return await load(signal)
    } finally {
      clearTimeout(timer)
      if (!signal.aborted) setOverdueKey(undefined)
    }
  }
  const loaded = useLoaded(key, watchedLoad, every)
  const { again } = loaded
  // Polling pauses in a hidden tab, so its values may be hours old when the user returns.
  useEffect(() => {
    const refresh = (): void => {
      if (every && !document.hidden) again()
    }
    document.addEventListener('visibilitychange', refresh)
    return (): void => document.removeEventListener('visibilitychange', refresh)
  }, [again, every])
  const error = overdueKey === key ? OVERDUE : loaded.error
  return error ? { error, isLoading: false, again } : loaded
}
