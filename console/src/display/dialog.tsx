/** The dialog that makes the link of a display. */
import type { JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { chosenLabels, chosenRange, labelParameters, withOpening, withoutZone } from '../dashboards/address'
import { requestsOf } from '../dashboards/cell'
import type { Dashboard } from '../dashboards/document'
import { readCell } from '../dashboards/model'
import { QueryQueue, useAnswers } from '../dashboards/queries/queue'
import type { QueryRequest } from '../dashboards/queries/request'
import { runQuery } from '../dashboards/queries/run'
import { Variables } from '../dashboards/queries/variables'
import { useLoaded } from '../loaded'
import { bucketLabel } from '../names'
import { Command } from '../parts/command'
import { CheckField, TextField } from '../parts/form-fields'
import { Loading } from '../parts/list'
import { Modal } from '../parts/modal'
import { Problem } from '../parts/problem'
import { useSession } from '../server/access'
import { loadBuckets, loadMappings } from '../server/buckets'
import { isOnSameMachine } from '../server/request'
import { createToken } from '../server/tokens'
import { displayUrl } from './address'
import { type BucketNames, readBucketIds } from './read-buckets'
import { newDisplayToken } from './tokens'

type Parameters = Record<string, string>

/** What the dashboard shows now. */
interface Shown {
  /** The queries of its cells and its variables. */
  requests: QueryRequest[]
  labels: [name: string, label: string][]
  isLoading: boolean
}

export function useMayShowOnDisplay(): boolean {
  const { session } = useSession()
  return session?.authentication === false || session?.tokens.write === true
}

function useShown(dashboard: Dashboard, parameters: Parameters): Shown {
  const queue = useMemo(() => new QueryQueue(runQuery), [])
  const shown = withOpening(parameters, dashboard)

  return useAnswers(queue, true, (answerOf) => {
    const variables = new Variables(dashboard.variables, chosenLabels(shown), chosenRange(shown), answerOf)
    const ofCells = dashboard.charts.flatMap((cell) => requestsOf(readCell(cell), variables))
    const ofVariables = dashboard.variables
      .filter(({ name }) => variables.resolved.has(name))
      .flatMap(({ query }) => (typeof query === 'string' ? [variables.request({ query })] : []))
    const outcomes = [...ofCells, ...ofVariables]

    return {
      requests: outcomes.flatMap((outcome) => ('ready' in outcome ? [outcome.ready] : [])),
      labels: [...variables.resolved].flatMap(([name, outcome]): Shown['labels'] =>
        'ready' in outcome ? [[name, outcome.ready.chosen.label]] : [],
      ),
      isLoading: outcomes.some((outcome) => 'isLoading' in outcome),
    }
  })
}

/** The viewer's choices, except a range with fixed times, which would freeze the display. A display has its own zone. */
function linkParameters(parameters: Parameters, { labels }: Shown): Record<string, string | undefined> {
  const isFixed = 'from' in chosenRange(parameters)
  return { ...withoutZone(parameters), range: isFixed ? undefined : parameters.range, ...labelParameters(labels) }
}

async function loadNames(signal: AbortSignal): Promise<BucketNames> {
  const [buckets, mappings] = await Promise.all([loadBuckets(signal), loadMappings(undefined, signal)])
  return { buckets, mappings }
}

interface FormProps {
  dashboard: Dashboard
  requests: QueryRequest[]
  onCreated(token: string): void
  onCancel(): void
}

function TokenForm({ dashboard, requests, onCreated, onCancel }: FormProps): JSX.Element {
  const { value: names, error: loadError } = useLoaded('buckets and mappings', loadNames)
  const [name, setName] = useState('')
  const [ticks, setTicks] = useState(new Map<string, boolean>())
  const [error, setError] = useState<Error>()
  const [isRunning, setRunning] = useState(false)
  if (!names) return loadError ? <Problem error={loadError} /> : <Loading />

  const suggested = readBucketIds(requests, names)
  const isTicked = (id: string): boolean => ticks.get(id) ?? suggested.has(id)
  const ticked = names.buckets.filter(({ id }) => isTicked(id))
  const allNames = names.buckets.map(({ name }) => name)

  const submit = (event: Event): void => {
    event.preventDefault()
    setRunning(true)

    const bucketIds = ticked.map(({ id }) => id)
    createToken(newDisplayToken(dashboard, name.trim(), bucketIds)).then(onCreated, (error: Error) => {
      setError(error)
      setRunning(false)
    })
  }

  return (
    <form class="stack" onSubmit={submit}>
      <TextField
        label="Name of the display"
        placeholder="Kitchen"
        hint="The Tokens page lists the display under this name."
        value={name}
        onChange={setName}
      />
      <p>
        The link gets a token that can read this dashboard and the databases that you tick. Those that its cells read
        are ticked already.
      </p>
      {names.buckets.map(({ id, name }) => (
        <CheckField
          key={id}
          label={bucketLabel(name, allNames)}
          value={isTicked(id)}
          onChange={(value) => setTicks(new Map(ticks).set(id, value))}
        />
      ))}
      <p class="doubtful">
        Whoever has the link can read all points of the ticked databases, and not only those that the cells show.
      </p>
      <Problem error={error} />
      <footer>
        <button type="button" disabled={isRunning} onClick={onCancel}>
          Cancel
        </button>
        <button type="submit" class="primary" disabled={!name.trim() || isRunning}>
          Create link
        </button>
      </footer>
    </form>
  )
}

function DisplayLink({ url, hasToken, onDone }: { url: string; hasToken: boolean; onDone(): void }): JSX.Element {
  return (
    <div class="stack">
      <p role="status">
        Open this link on the display.
        {hasToken &&
          ' Copy it now, because it cannot be shown again. To end its access, revoke its token on the Tokens page.'}
      </p>
      <Command text={url} />
      {hasToken && (
        <p class="doubtful">
          Paste this whole link as the browser’s start page. Do not use the open page for that, because it removes the
          token from its address.
        </p>
      )}
      {isOnSameMachine() && (
        <p class="note">
          On another machine, replace {location.hostname} in the link with the address at which that machine reaches
          this node.
        </p>
      )}
      <footer>
        <a class="button" href={url} target="_blank" rel="noopener">
          Open in a new tab
        </a>
        <button type="button" class="primary" onClick={onDone}>
          Done
        </button>
      </footer>
    </div>
  )
}

interface Props {
  dashboard: Dashboard
  parameters: Parameters
  onClose(): void
}

export function DisplayDialog({ dashboard, parameters, onClose }: Props): JSX.Element {
  const needsToken = useSession().session?.authentication !== false
  const shown = useShown(dashboard, parameters)
  const [token, setToken] = useState<string>()

  const content = (): JSX.Element => {
    if (shown.isLoading) return <Loading />
    if (needsToken && token === undefined) {
      return <TokenForm dashboard={dashboard} requests={shown.requests} onCreated={setToken} onCancel={onClose} />
    }

    const url = displayUrl({ ...linkParameters(parameters, shown), token })
    return <DisplayLink url={url} hasToken={token !== undefined} onDone={onClose} />
  }

  return (
    <Modal title="Show on a display" onClose={onClose}>
      {content()}
    </Modal>
  )
}
