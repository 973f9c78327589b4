import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { describeDuration, durationLiteral } from '../admin/durations'
import {
  type PolicyInput,
  planNewPolicy,
  planPolicyChange,
  planPolicyDrop,
  type RetentionPolicy,
} from '../admin/schema-plans'
import { useDraft } from '../drafts'
import { useLoaded } from '../loaded'
import { useAccess } from '../server/access'
import { loadPolicies } from '../server/policies'
import { CheckField, TextField } from './form-fields'
import { type Column, List } from './list'
import { DURATION_HINT } from './new-database'
import { StatementDialog } from './statement-form'

const EMPTY_INPUT: PolicyInput = { name: '', duration: '30d', isDefault: false }
const MAKE_DEFAULT = 'Make it the default policy'

interface DialogProps {
  database: string
  onClose(): void
}

function NewPolicyDialog({ database, onClose }: DialogProps): JSX.Element {
  const [input, setInput] = useDraft(`new policy of ${database}`, EMPTY_INPUT)
  const edit = (change: Partial<PolicyInput>): void => setInput({ ...input, ...change })
  // The node reports success if an identical policy exists.
  const check = async (): Promise<void> => {
    const exists = (await loadPolicies(database)).some(({ name }) => name === input.name)
    if (exists) throw new Error(`The retention policy ${input.name} already exists.`)
  }
  return (
    <StatementDialog
      title="New retention policy"
      action="Create policy"
      database={database}
      plan={planNewPolicy(database, input)}
      check={check}
      onDone={() => setInput(EMPTY_INPUT)}
      onClose={onClose}
    >
      <TextField label="Name" isFirst value={input.name} onChange={(name) => edit({ name })} />
      <TextField
        label="Duration"
        hint={DURATION_HINT}
        value={input.duration}
        onChange={(duration) => edit({ duration })}
      />
      <CheckField label={MAKE_DEFAULT} value={input.isDefault} onChange={(isDefault) => edit({ isDefault })} />
    </StatementDialog>
  )
}

function AlterPolicyDialog({ database, policy, onClose }: DialogProps & { policy: RetentionPolicy }): JSX.Element {
  const [duration, setDuration] = useState(durationLiteral(policy.durationMs))
  const [isDefault, setDefault] = useState(false)
  // If somebody has lengthened the policy, the statement could delete points without a warning.
  const check = async (): Promise<void> => {
    const current = (await loadPolicies(database)).find(({ name }) => name === policy.name)
    if (current?.durationMs !== policy.durationMs) {
      throw new Error('Somebody else has changed this policy. Cancel to see its current state.')
    }
  }
  return (
    <StatementDialog
      title={`Retention policy ${policy.name}`}
      action="Alter policy"
      database={database}
      plan={planPolicyChange(database, policy, { name: policy.name, duration, isDefault })}
      check={check}
      onClose={onClose}
    >
      <TextField label="Duration" hint={DURATION_HINT} isFirst value={duration} onChange={setDuration} />
      {!policy.isDefault && <CheckField label={MAKE_DEFAULT} value={isDefault} onChange={setDefault} />}
    </StatementDialog>
  )
}

const COLUMNS: Column<RetentionPolicy>[] = [
  { name: 'Name', cell: ({ name, isDefault }) => [name, isDefault && <small key="default">default</small>] },
  { name: 'Duration', cell: ({ durationMs }) => describeDuration(durationMs) },
  { name: 'Shard duration', cell: ({ shardDurationMs }) => describeDuration(shardDurationMs) },
]

type OpenDialog = { kind: 'new' } | { kind: 'alter' | 'drop'; policy: RetentionPolicy }

export function Policies({ database, onChange }: { database: string; onChange(): void }): JSX.Element {
  const { isAdmin } = useAccess()
  const loaded = useLoaded(database, (signal) => loadPolicies(database, signal))
  const [dialog, setDialog] = useState<OpenDialog>()
  const close = (): void => {
    setDialog(undefined)
    loaded.again()
    onChange()
  }
  const button = (text: string, kind: 'alter' | 'drop', policy: RetentionPolicy): JSX.Element => (
    <button
      key={kind}
      type="button"
      aria-label={`${text} policy ${policy.name}`}
      onClick={() => setDialog({ kind, policy })}
    >
      {text}…
    </button>
  )
  const actions: Column<RetentionPolicy> = {
    name: '',
    kind: 'action',
    cell: (policy) => [button('Alter', 'alter', policy), button('Drop', 'drop', policy)],
  }
  return (
    <section>
      <header>
        <h2>Retention policies</h2>
        {isAdmin && (
          <button type="button" onClick={() => setDialog({ kind: 'new' })}>
            New retention policy…
          </button>
        )}
      </header>
      <List
        label="Retention policies"
        loaded={loaded}
        id={({ name }) => name}
        empty="This database has no retention policy, so it cannot store points."
        columns={isAdmin ? [...COLUMNS, actions] : COLUMNS}
      />
      <p class="note below">
        The shard duration is the span of time that one shard (a unit of storage) covers. It does not affect when points
        expire.
      </p>
      {dialog?.kind === 'new' && <NewPolicyDialog database={database} onClose={close} />}
      {dialog?.kind === 'alter' && <AlterPolicyDialog database={database} policy={dialog.policy} onClose={close} />}
      {dialog?.kind === 'drop' && (
        <StatementDialog
          title="Drop retention policy?"
          action="Drop policy"
          database={database}
          plan={planPolicyDrop(database, dialog.policy)}
          onClose={close}
        />
      )}
    </section>
  )
}
