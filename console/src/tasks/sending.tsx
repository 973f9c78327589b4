import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { useLoaded } from '../loaded'
import { TextField } from '../parts/form-fields'
import { Modal } from '../parts/modal'
import { Problem } from '../parts/problem'
import { loadSecrets, type Secrets, setSecret } from '../server/secrets'
import { loadOrigins } from '../server/tasks'

function Names({ names }: { names: string[] | undefined }): JSX.Element {
  if (!names?.length) return <span class="faint">{names ? 'none' : 'unknown'}</span>
  return (
    <>
      {names.map((name) => (
        <code key={name}>{name}</code>
      ))}
    </>
  )
}

function SecretDialog({ secrets, onClose }: { secrets: Secrets; onClose(): void }): JSX.Element {
  const [name, setName] = useState('')
  const [value, setValue] = useState('')
  const [error, setError] = useState<Error>()
  const [isRunning, setRunning] = useState(false)
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault()
    setRunning(true)
    try {
      await setSecret(secrets, name, value)
      onClose()
    } catch (error) {
      setError(error as Error)
      setRunning(false)
    }
  }

  return (
    <Modal title="Set a secret" onClose={onClose}>
      <form class="stack statement-form" onSubmit={submit}>
        <TextField label="Name" isFirst value={name} onChange={setName} />
        <TextField label="Value" isPassword hint="It cannot be shown again." value={value} onChange={setValue} />
        {secrets.names.includes(name) && <p class="verdict doubtful">This replaces the value for all tasks.</p>}
        <p class="statement">PATCH /{secrets.path}</p>
        <Problem error={error} />
        <footer>
          <button type="button" disabled={isRunning} onClick={onClose}>
            Cancel
          </button>
          <button type="submit" class="primary" disabled={!name || !value || isRunning}>
            Set secret
          </button>
        </footer>
      </form>
    </Modal>
  )
}

/** What a script needs in order to send: the origins that the node allows, and its secrets. */
export function Sending(): JSX.Element {
  const origins = useLoaded('origins', loadOrigins)
  const secrets = useLoaded('secrets', loadSecrets)
  const [isSetting, setSetting] = useState(false)
  const close = (): void => {
    setSetting(false)
    secrets.again()
  }

  return (
    <section class="task-sending" aria-label="Sending">
      <h2>Sending</h2>
      <Problem error={origins.error ?? secrets.error} />
      <p class="tools">
        Allowed origins: <Names names={origins.value} />
      </p>
      <p class="note">
        To allow another, add it to <code>notifications.allowed_origins</code> on every node, and restart them.
      </p>
      <p class="tools">
        Secrets: <Names names={secrets.value?.names} />
        <button type="button" disabled={!secrets.value} onClick={(): void => setSetting(true)}>
          Set a secret…
        </button>
      </p>
      {isSetting && secrets.value && <SecretDialog secrets={secrets.value} onClose={close} />}
    </section>
  )
}
