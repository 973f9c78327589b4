import { useEffect, useState } from 'preact/hooks'

/** A refresh that takes longer is pointed out. */
const SLOW_REFRESH_MS = 3000

/**
 * Refreshes the results each time that `seconds` have passed since the last refresh ended, and pauses while the tab is
 * hidden. Returns whether a refresh is taking long.
 */
export function useAutoRefresh(seconds: number | undefined, results: { refresh(): Promise<void> }): boolean {
  const [isSlow, setSlow] = useState(false)
  const [isHidden, setHidden] = useState(document.hidden)
  useEffect(() => {
    const update = (): void => setHidden(document.hidden)
    document.addEventListener('visibilitychange', update)
    return (): void => document.removeEventListener('visibilitychange', update)
  }, [])
  useEffect(() => {
    if (!seconds || isHidden) return undefined
    let isActive = true
    const tick = async (): Promise<void> => {
      if (!isActive) return
      const timer = setTimeout(() => setSlow(true), SLOW_REFRESH_MS)
      await results.refresh()
      clearTimeout(timer)
      setSlow(false)
      if (isActive) setTimeout(tick, 1000 * seconds)
    }
    setTimeout(tick, 1000 * seconds)
    return (): void => {
      isActive = false
    }
  }, [seconds, isHidden, results])
  return isSlow
}
