import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { useLoaded } from '../loaded'
import { Command } from '../parts/command'
import { SelectField, TextField } from '../parts/form-fields'
import { Problem } from '../parts/problem'
import { useAccess } from '../server/access'
import { loadSecrets } from '../server/secrets'
import { type Leftover, sendTest } from './actions'
import {
  allowListSetting,
  isReceiverKind,
  missingOrigin,
  RECEIVERS,
  type Receiver,
  receiverProblem,
  withNewUrl,
} from './receivers'

interface Props {
  receiver?: Receiver
  /** The origins that the node allows, once they are known. */
  origins?: string[]
  onChange(receiver: Receiver | undefined): void
}

const KINDS: [string, string][] = [
  ['', 'nobody'],
  ...Object.entries(RECEIVERS).map(([kind, { label }]): [string, string] => [kind, label]),
]

function AllowListAdvice({ origin, allowed }: { origin: string; allowed: string[] }): JSX.Element {
  return (
    <div class="verdict doubtful">
      <p>
        {allowed.length ? (
          <>
            The node may not send to <code>{origin}</code>.
          </>
        ) : (
          'The node may not send anywhere yet.'
        )}{' '}
        Set this in the configuration of every node{origin.endsWith('//HOST') && ', with the host of the URL for HOST'},
        and restart them:
      </p>
      <Command text={allowListSetting([...allowed, origin])} />
      <p>
        You can leave this form open, because it notices the restart. Until then, you can save the alert without a
        receiver. The Alerts page still shows what fires.
      </p>
    </div>
  )
}

function ReceiverTest({ receiver, isPossible }: { receiver: Receiver; isPossible: boolean }): JSX.Element {
  const [isSending, setSending] = useState(false)
  const [tested, setTested] = useState<{ receiver: Receiver; error?: Error }>()
  const [leftovers, setLeftovers] = useState<Leftover[]>([])
  const send = async (): Promise<void> => {
    setTested(undefined)
    setLeftovers([])
    setSending(true)
    try {
      await sendTest(receiver, (leftover) => setLeftovers((earlier) => [...earlier, leftover]))
      setTested({ receiver })
    } catch (error) {
      setTested({ receiver, error: error as Error })
    }
    setSending(false)
  }

  const outcome = tested?.receiver === receiver ? tested : undefined
  return (
    <>
      <div class="tools">
        <button type="button" disabled={!isPossible || isSending} onClick={send}>
          Send a test
        </button>
        <span role="status" class={isSending ? 'faint' : 'good'}>
          {isSending ? 'Sending…' : outcome && !outcome.error && 'The receiver has accepted the message.'}
        </span>
      </div>
      <Problem error={outcome?.error} />
      {leftovers.map(({ kind, error, command }) => (
        <div key={kind} class="verdict doubtful" role="alert">
          <p>
            The {kind} of the test was not deleted: {error.message}
          </p>
          <Command text={command} />
        </div>
      ))}
    </>
  )
}

function UrlFields({ receiver, onChange }: Props & { receiver: Receiver }): JSX.Element {
  const { kind, secret, chat, newUrl } = receiver
  const mayCreate = useAccess().secrets.write
  const { value: secrets, error } = useLoaded('secrets', loadSecrets)
  const stored = secrets?.names.map((name): [string, string] => [name, name]) ?? []
  const choose = (name: string): void => onChange(name ? { kind, chat, secret: name } : withNewUrl(kind, chat))
  return (
    <>
      {(stored.length > 0 || newUrl === undefined || !mayCreate) && (
        <SelectField
          label="Secret"
          value={newUrl === undefined ? secret : ''}
          unlistedLabel={newUrl === undefined ? secret : 'Choose…'}
          options={mayCreate ? [['', 'a new one'], ...stored] : stored}
          onChange={choose}
        />
      )}
      {kind === 'telegram' && (
        <TextField
          label="Chat"
          value={chat}
          onChange={(typed): void => onChange({ ...receiver, chat: typed.trim() })}
        />
      )}
      {newUrl !== undefined && mayCreate && (
        <div class="whole">
          <TextField
            label="URL"
            placeholder={RECEIVERS[kind].example}
            hint="It is stored as a secret, and cannot be shown again."
            value={newUrl}
            onChange={(typed): void => onChange({ ...receiver, newUrl: typed.trim() })}
          />
        </div>
      )}
      <Problem error={error} />
    </>
  )
}

function ReceiverChoice(props: Props): JSX.Element {
  const { receiver, origins, onChange } = props
  const missing = receiver && origins && missingOrigin(receiver, origins)
  // A stored URL is that of another kind of receiver.
  const chooseKind = (kind: string): void =>
    onChange(isReceiverKind(kind) ? withNewUrl(kind, receiver?.chat, receiver?.newUrl) : undefined)
  return (
    <>
      <div class="row">
        <SelectField label="Send to" value={receiver?.kind ?? ''} options={KINDS} onChange={chooseKind} />
        {receiver && <UrlFields {...props} receiver={receiver} />}
      </div>
      {missing && <AllowListAdvice origin={missing} allowed={origins} />}
      {receiver && !missing && <ReceiverTest receiver={receiver} isPossible={!receiverProblem(receiver)} />}
    </>
  )
}

export function ReceiverFields(props: Props): JSX.Element {
  const { secrets } = useAccess()
  return (
    <fieldset>
      <legend>Notify</legend>
      {secrets.read ? (
        <ReceiverChoice {...props} />
      ) : (
        <p class="note">A receiver needs the right to read secrets. Without one, the Alerts page shows what fires.</p>
      )}
    </fieldset>
  )
}
