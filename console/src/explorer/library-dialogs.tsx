import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { Modal } from '../parts/modal'
import { Problem } from '../parts/problem'
import { type Entry, historyError, readEntries, type LibrarySection, saveQuery, writeEntries } from './library'
import type { QuerySpec } from './query-spec'

interface LibraryProps {
  /** The editor's contents. */
  current: QuerySpec
  onChoose(spec: QuerySpec): void
}

type DialogProps = LibraryProps & { onClose(): void }

/** The buttons that open the history and the saved queries. */
export function LibraryButtons({ current, onChoose }: LibraryProps): JSX.Element {
  const [open, setOpen] = useState<LibrarySection>()
  const onClose = (): void => setOpen(undefined)
  const choose = (spec: QuerySpec): void => {
    onClose()
    onChoose(spec)
  }
  return (
    <>
      <button type="button" onClick={(): void => setOpen('history')}>
        History
      </button>
      <button type="button" onClick={(): void => setOpen('saved')}>
        Saved
      </button>
      {open === 'history' && <HistoryDialog onChoose={choose} onClose={onClose} />}
      {open === 'saved' && <SavedDialog current={current} onChoose={choose} onClose={onClose} />}
    </>
  )
}

/** The entries of a section, and a way to change them that reports failures. */
function useSection(section: LibrarySection): { entries: Entry[]; error?: Error; change(write: () => void): void } {
  const [state, setState] = useState<{ entries: Entry[]; error?: Error }>(() => ({ entries: readEntries(section) }))
  const change = (write: () => void): void => {
    try {
      write()
      setState({ entries: readEntries(section) })
    } catch (error) {
      setState({ entries: readEntries(section), error: error as Error })
    }
  }
  return { ...state, change }
}

function EntryButton({
  entry: { name, spec },
  onChoose,
}: {
  entry: Entry
  onChoose(spec: QuerySpec): void
}): JSX.Element {
  const details = [spec.lang === 'sql' && 'SQL', spec.lang === 'flux' && 'Flux', spec.db, spec.rp].filter(Boolean)
  return (
    <button type="button" class="entry" onClick={(): void => onChoose(spec)}>
      {name && <strong>{name}</strong>}
      <code>{spec.q}</code>
      <small>{details.join(', ')}</small>
    </button>
  )
}

function HistoryDialog({ onChoose, onClose }: Omit<DialogProps, 'current'>): JSX.Element {
  const { entries, error, change } = useSection('history')
  return (
    <Modal title="History" onClose={onClose}>
      <Problem error={error ?? historyError.value} />
      {entries.length === 0 && <p class="faint">The history is empty.</p>}
      <ul class="library">
        {entries.map((entry) => (
          <li key={JSON.stringify(entry)}>
            <EntryButton entry={entry} onChoose={onChoose} />
          </li>
        ))}
      </ul>
      <footer>
        <button
          type="button"
          disabled={!entries.length}
          onClick={(): void => change(() => writeEntries('history', []))}
        >
          Clear history
        </button>
      </footer>
    </Modal>
  )
}

function SavedDialog({ current, onChoose, onClose }: DialogProps): JSX.Element {
  const { entries, error, change } = useSection('saved')
  const [typedName, setTypedName] = useState('')
  const name = typedName.trim()
  const save = (event: Event): void => {
    event.preventDefault()
    change(() => {
      saveQuery(name, current)
      setTypedName('')
    })
  }
  const remove = (removed: string): void =>
    change(() =>
      writeEntries(
        'saved',
        readEntries('saved').filter((entry) => entry.name !== removed),
      ),
    )
  return (
    <Modal title="Saved queries" onClose={onClose}>
      {current.q?.trim() && (
        <form class="tools save-query" onSubmit={save}>
          <input
            aria-label="Name"
            placeholder="Name for the current query"
            value={typedName}
            onInput={(event): void => setTypedName(event.currentTarget.value)}
          />
          <button type="submit" class="primary" disabled={!name}>
            {entries.some((entry) => entry.name === name) ? 'Replace' : 'Save'}
          </button>
        </form>
      )}
      <Problem error={error} />
      {entries.length === 0 && <p class="faint">No queries are saved in this browser.</p>}
      <ul class="library">
        {entries.map((entry) => (
          <li key={entry.name}>
            <EntryButton entry={entry} onChoose={onChoose} />
            <button type="button" aria-label={`Delete ${entry.name}`} onClick={(): void => remove(entry.name)}>
              Delete
            </button>
          </li>
        ))}
      </ul>
    </Modal>
  )
}
