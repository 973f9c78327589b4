import { useLayoutEffect, useState } from 'preact/hooks'

/** A value that several parts of the page show. */
export class Shared<T> {
  private readonly listeners = new Set<() => void>()

  constructor(private current: T) {}

  get value(): T {
    return this.current
  }

  set value(value: T) {
    if (value === this.current) return
    this.current = value
    for (const listener of [...this.listeners]) listener()
  }

  listen(listener: () => void): () => void {
    this.listeners.add(listener)
    return () => void this.listeners.delete(listener)
  }
}

export function useShared<T>(shared: Shared<T>): T {
  const [, redraw] = useState({})
  const shown = shared.value
  // An ordinary effect may run after two inputs, and the second would then undo the first.
  useLayoutEffect(() => {
    // It may have changed since it was drawn.
    if (shared.value !== shown) redraw({})
    return shared.listen(() => redraw({}))
  }, [shared])
  return shown
}
