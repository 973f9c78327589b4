import { useState } from 'preact/hooks'
import { Modal } from './modal'

/** A text and what it is asked of, as the address and the history have it. */
export interface Question {
  lang?: string
  db?: string
  rp?: string
  range?: string
  q?: string
}

const KEPT = 'history'
const KEPT_MAX = 50

const history = (): Question[] => JSON.parse(sessionStorage.getItem(KEPT) ?? '[]')

/** Keeps what was asked as long as this tab is open, the latest first. */
export function remember(question: Question) {
  const others = history().filter(
    (other) => other.q !== question.q || other.db !== question.db || other.lang !== question.lang,
  )
  sessionStorage.setItem(KEPT, JSON.stringify([question, ...others].slice(0, KEPT_MAX)))
}

export function History({ onChoose }: { onChoose(question: Question): void }) {
  const [isOpen, setOpen] = useState(false)
  const choose = (question: Question) => {
    setOpen(false)
    onChoose(question)
  }
  return (
    <>
      <button type="button" onClick={() => setOpen(true)}>
        History
      </button>
      {isOpen && (
        <Modal title="Asked in this tab" onClose={() => setOpen(false)}>
          {history().length === 0 && <p class="faint">Nothing yet.</p>}
          <ul class="history">
            {history().map((question) => (
              <li key={JSON.stringify(question)}>
                <button type="button" onClick={() => choose(question)}>
                  <code>{question.q}</code>{' '}
                  <small>{[question.lang === 'sql' && 'SQL', question.db].filter(Boolean).join(', ')}</small>
                </button>
              </li>
            ))}
          </ul>
        </Modal>
      )}
    </>
  )
}
