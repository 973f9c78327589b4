/** Asks before the changes to a cell are lost. */
import type { JSX } from 'preact'
import { useLayoutEffect } from 'preact/hooks'
import { Modal } from '../../parts/modal'

/** While there are changes, the browser asks before a reload, and a link to another page calls `onLink` instead. */
export function useLeavingGuard(hasChanges: boolean, onLink: (address: string) => void): void {
  // An ordinary effect waits for the next frame, and would miss a click that comes before it.
  useLayoutEffect(() => {
    if (!hasChanges) return undefined

    const intercept = (event: MouseEvent): void => {
      const link = event.target instanceof Element ? event.target.closest('a[href^="#/"]') : null
      if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return

      event.preventDefault()
      onLink(link.getAttribute('href') ?? '')
    }

    const leaving = new AbortController()
    addEventListener('click', intercept, { signal: leaving.signal })
    addEventListener('beforeunload', (event) => event.preventDefault(), { signal: leaving.signal })
    return () => leaving.abort()
  }, [hasChanges])
}

export function DiscardDialog({ onDiscard, onClose }: { onDiscard(): void; onClose(): void }): JSX.Element {
  return (
    <Modal title="Discard the changes?" onClose={onClose}>
      <p class="change-lead">Your changes to this cell are not saved.</p>
      <footer>
        <button type="button" autofocus onClick={onClose}>
          Keep editing
        </button>
        <button type="button" class="danger" onClick={onDiscard}>
          Discard
        </button>
      </footer>
    </Modal>
  )
}
