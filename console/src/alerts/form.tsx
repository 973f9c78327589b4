import type { JSX } from 'preact'
import { useLayoutEffect, useState } from 'preact/hooks'
import { draftOf, useDraft } from '../drafts'
import type { Columns } from '../explorer/lookup'
import { type Loaded, useLoaded } from '../loaded'
import { TextField } from '../parts/form-fields'
import { Problem } from '../parts/problem'
import { go, route } from '../route'
import { type Access, useAccess } from '../server/access'
import { loadOrigins, requestRun, type TaskWithScript } from '../server/tasks'
import { createSecret, createStateBucket, hasStateBucket, STATE_DAYS, stateBucketProblem } from './actions'
import { ConditionFields } from './condition-fields'
import { conditionProblem, type Definition, definitionProblem, fitToColumns, isOnField, nameOf } from './definition'
import { filterText } from './filters'
import { LeftOut } from './left-out'
import { NOTICE } from './list'
import { Preview } from './preview'
import { ReceiverFields } from './receiver-fields'
import { missingOrigin, type Receiver, receiverProblem } from './receivers'
import { alertScript, STATE_BUCKET } from './script'
import { SourceFields, useColumns } from './source-fields'

/** How often the form looks whether the node has been restarted with the setting that it asks for. */
const ORIGINS_POLL_MS = 2000

interface Props {
  /** The key of the draft that has the unsaved changes. */
  draft: string
  /** The stored alert, or what a new one begins with. */
  stored: Definition
  /** The script of the stored alert. */
  storedScript?: string
  /** The parts of a chart's query that a new alert has not taken over. */
  leftOut?: string[]
  /** `baseScript` is the stored script that the user began with. Returns `undefined` if the user has canceled. */
  save(script: string, baseScript?: string): Promise<TaskWithScript | undefined>
}

interface Draft {
  definition: Definition
  baseScript?: string
}

/** The first reason why the user cannot save the alert. */
function savingProblem(definition: Definition, access: Access): string | undefined {
  const { database, receiver } = definition
  if (receiver && !access.secrets.read)
    return 'This alert has a receiver, so changing it needs the right to read secrets.'
  // The node takes a bucket that the user may not read for one that will be created later.
  if (database && !access.canRead(database))
    return `You may not read the database “${database}”, so the alert would fail.`
  if (receiver?.newUrl !== undefined && !access.secrets.write) return 'Choose a secret.'
  return stateBucketProblem(access) ?? definitionProblem(definition) ?? (receiver && receiverProblem(receiver))
}

/** Everything that saving changes. */
function Changes({ definition }: { definition: Definition }): JSX.Element {
  const { receiver } = definition
  const created = [
    !hasStateBucket(useAccess()) && `the database “${STATE_BUCKET}” (${STATE_DAYS} days)`,
    receiver?.newUrl !== undefined && `the secret “${receiver.secret}”`,
  ].filter(Boolean)
  return (
    <section class="alert-changes" aria-label="Script">
      <p class="note">
        Saving {created.length > 0 && `creates ${created.join(' and ')}, and `}stores this task, which runs with your
        rights:
      </p>
      <pre class="statement">{alertScript(definition)}</pre>
    </section>
  )
}

/** The alert is saved whatever happens here, so an error must not invite the user to save it again. */
async function requestFirstRun({ id, name, status }: TaskWithScript): Promise<void> {
  if (status !== 'active') return
  try {
    await requestRun(id)
  } catch (error) {
    draftOf<Error>(NOTICE).value = new Error(`“${name}” is saved, but did not run: ${(error as Error).message}`)
  }
}

/** The origins that the node allows. They are loaded again and again while they lack that of the receiver. */
function useOrigins(receiver: Receiver | undefined): Loaded<string[]> & { isBlocked: boolean } {
  const [isPolling, setPolling] = useState(false)
  const origins = useLoaded('origins', loadOrigins, isPolling ? ORIGINS_POLL_MS : undefined)
  const isBlocked = Boolean(receiver && origins.value && missingOrigin(receiver, origins.value))

  const isWaiting = isBlocked || origins.error !== undefined
  useLayoutEffect(() => setPolling(isWaiting), [isWaiting])
  return { ...origins, isBlocked }
}

/** Only the columns tell which of the names in a query are tags, and which are fields. */
function withKnownColumns(leftOut: string[], linked: Definition, columns: Columns): string[] {
  const onFields = linked.filters.filter((filter) => isOnField(filter, columns))
  return [...leftOut.filter((part) => !columns.tags.includes(part)), ...onFields.map(filterText)]
}

export function AlertForm({ draft, stored, storedScript, leftOut, save }: Props): JSX.Element {
  const access = useAccess()
  const isNew = storedScript === undefined
  const initial = { definition: stored, baseScript: storedScript }
  const [{ definition: edited, baseScript }, setDraft] = useDraft<Draft>(draft, initial, () =>
    isNew ? 'A new alert' : `The alert “${nameOf(stored)}”`,
  )
  const columns = useColumns(edited)
  const definition = columns.value ? fitToColumns(edited, columns.value, isNew) : edited
  const [refusal, setRefusal] = useState<Error>()
  const [isSaving, setSaving] = useState(false)
  const origins = useOrigins(definition.receiver)
  const change = (changed: Definition): void => {
    setRefusal(undefined)
    setDraft({ definition: changed, baseScript })
  }
  const discard = (): void => {
    draftOf<Draft>(draft).value = undefined
  }

  const { receiver } = definition
  const submitted = origins.isBlocked && access.secrets.read ? { ...definition, receiver: undefined } : definition
  const problem = savingProblem(submitted, access)
  // Until the origins are known, a receiver may be one that the node cannot reach.
  const knowsOrigins = !receiver || origins.value !== undefined
  // Until the columns are known, the tags to ignore are not preset.
  const canSave = !problem && !isSaving && !columns.isLoading && knowsOrigins

  const store = async (): Promise<TaskWithScript | undefined> => {
    if (!hasStateBucket(access)) await createStateBucket()
    if (submitted.receiver?.newUrl !== undefined) {
      await createSecret(submitted.receiver.secret, submitted.receiver.newUrl)
      // If the task is refused, the next attempt uses this secret.
      change({ ...submitted, receiver: { ...submitted.receiver, newUrl: undefined } })
    }
    return save(alertScript(submitted), baseScript)
  }
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault()
    if (!canSave) return

    const address = route.value
    setRefusal(undefined)
    setSaving(true)
    const task = await store().catch(setRefusal)
    if (task) {
      await requestFirstRun(task)
      // The user may have left during the requests.
      if (route.value === address) go('alerts')
      discard()
    }
    setSaving(false)
  }

  const fields = { definition, onChange: change }
  const hasOtherType =
    !isNew && edited === stored && definition.condition !== 'silent' && definition.valueType !== stored.valueType
  const action = isNew ? 'Create alert' : 'Save'
  const automaticName = conditionProblem(definition) ? undefined : nameOf({ ...definition, name: '' })
  return (
    <form class="alert-form" aria-label="Alert" onSubmit={submit}>
      {leftOut && columns.value && definition.measurement === stored.measurement && (
        <LeftOut parts={withKnownColumns(leftOut, stored, columns.value)} />
      )}
      <SourceFields columns={columns} isNew={isNew} {...fields} />
      <ConditionFields {...fields} hasOtherType={hasOtherType} />
      <div class="alert-outcome">
        <Preview definition={definition} />
        {!definitionProblem(submitted) && <Changes definition={submitted} />}
      </div>
      <ReceiverFields
        receiver={receiver}
        origins={origins.value}
        onChange={(chosen): void => change({ ...definition, receiver: chosen })}
      />
      <TextField
        label="Name"
        placeholder={automaticName}
        value={definition.name}
        onChange={(name): void => change({ ...definition, name })}
      />
      <footer>
        <Problem error={refusal ?? origins.error} />
        <div class="tools">
          {submitted === definition ? (
            <button type="submit" class="primary" disabled={!canSave}>
              {action}
            </button>
          ) : (
            // Enter in the field of the URL must not drop the receiver.
            <button type="button" class="primary" disabled={!canSave} onClick={submit}>
              {action} without a receiver
            </button>
          )}
          {!isNew && (
            <button type="button" disabled={edited === stored || isSaving} onClick={discard}>
              Discard changes
            </button>
          )}
          <span role="status" class="faint">
            {problem}
          </span>
        </div>
      </footer>
    </form>
  )
}
