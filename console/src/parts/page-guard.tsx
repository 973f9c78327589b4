import type { JSX } from 'preact'
import { describeRequirement, meets, needsFirstAdmin, type Requirement } from '../admin/requirements'
import { useAddressMark } from '../route'
import { isSignedOut, useSession } from '../server/access'
import { askForCredentials, signIn } from '../server/session'
import { useShared } from '../shared'
import { FirstAdmin } from './first-admin'
import { Loading } from './list'
import { Page } from './page'
import { Problem } from './problem'

interface Props {
  title: string
  requirement: Requirement
  children: JSX.Element
}

/** Shows a page if the user may use it, and otherwise what is missing. */
export function PageGuard({ title, requirement, children }: Props): JSX.Element {
  const state = useSession()
  const { session, error } = state
  const waitsForUser = useShared(signIn) !== undefined
  // Until the session is known, the page behind this guard has not seen its address.
  useAddressMark(Boolean(session ?? error) || waitsForUser)
  if (requirement === 'none') return children
  if (session && needsFirstAdmin(session)) return <FirstAdmin />
  if (meets(session, requirement)) return children
  if (!session && !error) return <Loading />
  return (
    <Page title={title}>
      {session && (
        <p class="empty">
          This page requires {describeRequirement(requirement)}. You are signed in as <strong>{session.user}</strong>.
        </p>
      )}
      {isSignedOut(state) ? (
        <>
          <p class="empty">This node requires authentication.</p>
          <button type="button" class="primary" onClick={() => askForCredentials('')}>
            Sign in
          </button>
        </>
      ) : (
        <Problem error={error} />
      )}
    </Page>
  )
}
