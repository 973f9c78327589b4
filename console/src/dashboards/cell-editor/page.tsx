/** The page that edits one cell, with a preview that has the dashboard's range and variables. */
import type { JSX } from 'preact'
import { useId, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import { Page } from '../../parts/page'
import { Problem } from '../../parts/problem'
import { useShared } from '../../shared'
import { zone } from '../../time/zone'
import { chosenLabels, chosenRange } from '../address'
import { Cell, requestsOf } from '../cell'
import { Controls } from '../controls'
import type { DashboardCell, Variable } from '../document'
import { readCell } from '../model'
import { isUsableName } from '../queries/parameters'
import { QueryQueue, useAnswers } from '../queries/queue'
import { runQuery } from '../queries/run'
import { Variables } from '../queries/variables'
import { type CellDraft, hasChanges } from './draft'
import { problemOf } from './edits'
import { DiscardDialog, useLeavingGuard } from './leaving'
import { Options } from './options'
import { Queries } from './queries'

const PREVIEW_PLACE = { index: 0, x: 0, y: 0, width: 12, height: 3 }

interface Props {
  draft: CellDraft
  definitions: Variable[]
  parameters: Record<string, string>
  onChange(draft: CellDraft): void
  onSave(): void
  onClose(): void
}

export function CellEditor({ draft, definitions, parameters, onChange, onSave, onClose }: Props): JSX.Element {
  const formId = useId()
  const form = useRef<HTMLFormElement>(null)
  const latest = useRef(draft)
  latest.current = draft
  // The button that has opened the editor is gone.
  useLayoutEffect(() => form.current?.querySelector('select')?.focus(), [])

  const cell = useMemo(() => readCell(draft.edited), [draft.edited])
  // A query that is being typed runs only when the user asks for it.
  const [ranQueries, setRanQueries] = useState(cell.queries)
  const previewed = useMemo(() => ({ ...cell, queries: ranQueries }), [cell, ranQueries])
  const [error, setError] = useState<Error>()
  const [leaving, setLeaving] = useState<{ address?: string }>()
  useLeavingGuard(hasChanges(draft), (address) => setLeaving({ address }))

  useShared(zone)
  const range = chosenRange(parameters)
  const queue = useMemo(() => new QueryQueue(runQuery), [])
  const { variables, requests, tables } = useAnswers(queue, true, (answerOf) => {
    const variables = new Variables(definitions, chosenLabels(parameters), range, answerOf)
    const requests = requestsOf(previewed, variables)
    const results = requests.flatMap((request) => ('ready' in request && answerOf(request.ready)?.results) || [])
    return { variables, requests, tables: results.map(({ table }) => table) }
  })

  const edit = (change: (cell: DashboardCell) => DashboardCell, runsQueries = false): void => {
    const edited = change(latest.current.edited)
    latest.current = { ...latest.current, edited }
    onChange(latest.current)
    setError(undefined)
    if (runsQueries) setRanQueries(readCell(edited).queries)
  }
  const save = (event: Event): void => {
    event.preventDefault()
    const problem = hasChanges(draft) && problemOf(cell)
    if (problem) setError(new Error(problem))
    else onSave()
  }
  const discard = (): void => {
    onClose()
    if (leaving?.address) location.hash = leaving.address
  }

  const tools = (
    <>
      <button type="button" onClick={() => (hasChanges(draft) ? setLeaving({}) : onClose())}>
        Cancel
      </button>
      <button type="submit" form={formId} class="primary">
        Save
      </button>
    </>
  )
  return (
    <Page title={draft.index === undefined ? 'New cell' : 'Edit the cell'} tools={tools}>
      <Problem error={error} />
      <Controls
        variables={variables.resolved}
        range={range}
        linkedZone={parameters.zone}
        refresh={parameters.refresh}
        queue={queue}
      />
      <div class="cell-editor">
        <div class="cell-grid">
          <Cell cell={previewed} place={PREVIEW_PLACE} requests={requests} queue={queue} />
        </div>
        <form ref={form} id={formId} class="stack" aria-label="Options" onSubmit={save}>
          <Options cell={cell} tables={tables} edit={edit} />
        </form>
        {cell.kind === 'Markdown' ? (
          <NoteField text={cell.note} onChange={(note) => edit((cell) => ({ ...cell, note }))} />
        ) : (
          <Queries
            cell={cell}
            variables={definitions.map(({ name }) => name).filter(isUsableName)}
            range={range}
            edit={edit}
          />
        )}
      </div>
      {leaving && <DiscardDialog onDiscard={discard} onClose={() => setLeaving(undefined)} />}
    </Page>
  )
}

function NoteField({ text, onChange }: { text: string; onChange(text: string): void }): JSX.Element {
  return (
    <div class="stack">
      <label>
        Text, in Markdown
        <textarea rows={8} value={text} onInput={(event) => onChange(event.currentTarget.value)} />
      </label>
    </div>
  )
}
