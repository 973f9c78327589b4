import { credentials, enter, signIn } from '../server/session'
import { useShared } from '../shared'
import { Modal } from './modal'

/** Opens when the node wants credentials. */
export function SignInDialog() {
  const asked = useShared(signIn)
  if (!asked) return null
  const submit = (event: SubmitEvent) => {
    event.preventDefault()
    const form = new FormData(event.currentTarget as HTMLFormElement)
    const text = (name: string) => String(form.get(name) ?? '')
    enter({ user: text('user'), password: text('password') }, form.has('stays'))
  }
  return (
    <Modal title="Sign in" onClose={asked.end}>
      {asked.reason && (
        <p class="problem" role="alert">
          {asked.reason}
        </p>
      )}
      <form class="stack" onSubmit={submit}>
        <label>
          User <input name="user" defaultValue={credentials.value?.user} autocomplete="username" required autofocus />
        </label>
        <label>
          Password <input name="password" type="password" autocomplete="current-password" />
        </label>
        <label class="check">
          <input name="stays" type="checkbox" defaultChecked={credentials.value?.stays} /> Stay signed in
        </label>
        <small>
          New tabs are then signed in too, until the console has not been used for an hour or the node restarts.
        </small>
        <footer>
          <button class="primary">Sign in</button>
        </footer>
      </form>
    </Modal>
  )
}
