import { useState } from 'preact/hooks'
import { meets } from '../admin/requirements'
import { unsavedEdits } from '../drafts'
import { PAGES } from '../pages'
import { link, setRoute } from '../route'
import { useSession } from '../server/access'
import { leave } from '../server/session'
import { ask } from './change'

/** The current address may hold a statement that the next user must not run. */
export function leavePage(): void {
  setRoute({ page: 'overview', parameters: {} }, 'replaceState')
}

async function signOut(): Promise<void> {
  const unsaved = unsavedEdits()
  if (unsaved.length > 0) {
    const lead = 'Signing out discards your unsaved changes to:'
    if (!(await ask({ action: 'Sign out', lead, statement: unsaved.join('\n'), run: async () => {} }))) return
  }

  leavePage()
  leave()
}

export function Navigation({ current }: { current: string }) {
  const [isOpen, setOpen] = useState(false)
  const { session } = useSession()
  const groups = PAGES.map(({ group, pages }) => ({
    group,
    pages: pages.filter(([, , , requirement]) => meets(session, requirement)),
  })).filter(({ pages }) => pages.length > 0)
  return (
    <header class={`side ${isOpen ? 'open' : ''}`}>
      <a class="mark" href={link('overview')}>
        HyperbyteDB<small>{location.host}</small>
      </a>
      <button type="button" class="menu" aria-expanded={isOpen} aria-controls="pages" onClick={() => setOpen(!isOpen)}>
        Menu
      </button>
      <nav id="pages" aria-label="Pages" onClick={() => setOpen(false)}>
        {groups.map(({ group, pages }) => (
          <section key={group}>
            {group && <h2>{group}</h2>}
            {pages.map(([id, title]) => (
              <a key={id} href={link(id)} aria-current={id === current ? 'page' : undefined}>
                {title}
              </a>
            ))}
          </section>
        ))}
        <footer>
          <Account />
          <a href={link('licences')}>Licences</a>
        </footer>
      </nav>
    </header>
  )
}

function Account() {
  const user = useSession().session?.user
  if (!user) return null
  return (
    <p>
      {user}{' '}
      <button type="button" onClick={signOut}>
        Sign out
      </button>
    </p>
  )
}
