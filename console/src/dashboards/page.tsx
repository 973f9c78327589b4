/** The page of one dashboard. */
import type { JSX } from 'preact'
import { useEffect, useMemo, useState } from 'preact/hooks'
import { DisplayDialog, useMayShowOnDisplay } from '../display/dialog'
import { draftOf, useDraft } from '../drafts'
import { DEFAULT_RANGE } from '../explorer/query-spec'
import { Loading } from '../parts/list'
import { Page } from '../parts/page'
import { Problem } from '../parts/problem'
import { go, link } from '../route'
import { hasStatus } from '../server/request'
import { useShared } from '../shared'
import { useRememberedChoices, withOpening } from './address'
import { Board } from './board'
import { type CellDraft, hasChanges, withDraft } from './cell-editor/draft'
import { CellEditor } from './cell-editor/page'
import { DeleteDialog, RenameDialog } from './dialogs'
import { type Dashboard, isFlux } from './document'
import { cellName, queriesOf, readCell } from './model'
import { DashboardEditor, editorDraft, isOvertaken } from './editor'
import { blankCell } from './new-cell'
import { downloadTemplate } from './store'
import { VariablesDialog } from './variables-dialog'

/** An editor with unsaved edits outlives a visit to another page. Any other starts from the stored dashboard. */
function useEditor(id: string): DashboardEditor {
  const editor = useMemo(() => {
    const draft = editorDraft(id)
    if (!draft.value?.state.value.hasEdits) draft.value = new DashboardEditor(id)
    return draft.value
  }, [id])

  useEffect(() => void editor.load(), [editor])
  return editor
}

function UnsavedEdits({ editor, error }: { editor: DashboardEditor; error: Error }): JSX.Element {
  const { copyError } = useShared(editor.state)
  const saveAsCopy = async (): Promise<void> => {
    const id = await editor.saveAsCopy()
    if (id) go('dashboards', { id })
  }
  const overtaken = `Somebody else has ${hasStatus(error, 404) ? 'deleted' : 'changed'} this dashboard meanwhile.`

  return (
    <div class="problem unsaved-edits" role="alert">
      <p>Your changes are not saved. {isOvertaken(error) ? overtaken : error.message}</p>
      {copyError && <p>{copyError.message}</p>}
      <p class="tools">
        {isOvertaken(error) ? (
          <button type="button" onClick={saveAsCopy}>
            Save mine as a copy
          </button>
        ) : (
          <button type="button" onClick={() => editor.save()}>
            Try again
          </button>
        )}
        <button type="button" onClick={() => editor.discardEdits()}>
          Discard my changes
        </button>
      </p>
    </div>
  )
}

interface OpenProps {
  dashboard: Dashboard
  editor: DashboardEditor
  parameters: Record<string, string>
}

function OpeningButton({ dashboard, editor, parameters }: OpenProps): JSX.Element {
  const { range = DEFAULT_RANGE, refresh = 'off' } = withOpening(parameters, dashboard)
  const stored = { range: DEFAULT_RANGE, refresh: 'off', ...dashboard.opensWith }

  return (
    <button
      type="button"
      disabled={stored.range === range && stored.refresh === refresh}
      title="Whoever opens the dashboard for the first time gets this time range and this refresh"
      onClick={() => editor.edit({ opensWith: { range, refresh } })}
    >
      Open with this range
    </button>
  )
}

/** Shows the dashboard, or the editor of one of its cells. */
function OpenDashboard({ dashboard, editor, parameters }: OpenProps): JSX.Element {
  const key = `cell of dashboard ${dashboard.id}`
  const [draft, setDraft] = useDraft<CellDraft | undefined>(key, undefined, (kept) =>
    kept && hasChanges(kept)
      ? `The cell “${cellName(readCell(kept.edited))}” of the dashboard “${dashboard.name}”`
      : undefined,
  )

  // The browser's Back button cannot be made to ask, so a draft with changes waits for the user's return.
  useEffect(
    () => () => {
      const kept = draftOf<CellDraft>(key)
      if (kept.value && !hasChanges(kept.value)) kept.value = undefined
    },
    [key],
  )

  const openEditor = (index?: number): void => {
    const original = dashboard.charts[index ?? -1] ?? blankCell()
    setDraft({ index, original, edited: original })
  }
  if (!draft)
    return <Overview dashboard={dashboard} editor={editor} parameters={parameters} onOpenEditor={openEditor} />

  const close = (): void => {
    setDraft(undefined)
    // The button that has the keyboard focus goes with the editor.
    document.getElementById('main')?.focus()
  }
  const save = (): void => {
    if (draft.index === undefined || hasChanges(draft)) editor.edit({ charts: withDraft(dashboard.charts, draft) })
    close()
  }
  return (
    <CellEditor
      draft={draft}
      definitions={dashboard.variables}
      parameters={withOpening(parameters, dashboard)}
      onChange={setDraft}
      onSave={save}
      onClose={close}
    />
  )
}

type DialogName = 'display' | 'variables' | 'rename' | 'delete'

interface OverviewProps extends OpenProps {
  onOpenEditor(index?: number): void
}

function Actions(props: OverviewProps & { onDownload(): void; onDialog(name: DialogName): void }): JSX.Element {
  const { dashboard, editor, parameters, onOpenEditor, onDownload, onDialog } = props
  const { hasEdits } = useShared(editor.state)
  const mayShowOnDisplay = useMayShowOnDisplay()

  return (
    <div class="foldable">
      <button type="button" disabled={hasEdits} onClick={onDownload}>
        Download
      </button>
      {mayShowOnDisplay && (
        <button type="button" onClick={() => onDialog('display')}>
          Show on a display…
        </button>
      )}
      {dashboard.canWrite && (
        <>
          <button type="button" onClick={() => onOpenEditor()}>
            New cell
          </button>
          <button type="button" onClick={() => onDialog('variables')}>
            Variables…
          </button>
          <OpeningButton dashboard={dashboard} editor={editor} parameters={parameters} />
          <button type="button" onClick={() => onDialog('rename')}>
            Rename…
          </button>
          <button type="button" onClick={() => onDialog('delete')}>
            Delete…
          </button>
        </>
      )}
    </div>
  )
}

function Overview(props: OverviewProps): JSX.Element {
  const { dashboard, editor, parameters, onOpenEditor } = props
  const { saveError } = useShared(editor.state)
  const [dialog, setDialog] = useState<DialogName>()
  const [download, setDownload] = useState<{ error?: Error }>()
  const [isFolded, setFolded] = useState(true)

  const closeDialog = (): void => setDialog(undefined)
  const startDownload = (): Promise<void> =>
    downloadTemplate(dashboard).then(
      () => setDownload({}),
      (error: Error) => setDownload({ error }),
    )
  const tools = (
    <>
      <button type="button" class="unfold" aria-expanded={!isFolded} onClick={() => setFolded(!isFolded)}>
        Options
      </button>
      <Actions {...props} onDownload={startDownload} onDialog={setDialog} />
    </>
  )

  return (
    <div class={isFolded ? 'folding folded' : 'folding'}>
      <Page title={dashboard.name} tools={tools}>
        {dashboard.description && <p class="note lead dashboard-description">{dashboard.description}</p>}
        {saveError && <UnsavedEdits editor={editor} error={saveError} />}
        <Problem error={download?.error} />
        {download && !download.error && !dashboard.charts.map(readCell).flatMap(queriesOf).every(isFlux) && (
          <p class="note lead" role="status">
            The file has cells in InfluxQL or SQL. HyperbyteDB can import them, but InfluxDB cannot run them.
          </p>
        )}
        <Board
          dashboard={dashboard}
          parameters={parameters}
          onOpenEditor={onOpenEditor}
          onEdit={dashboard.canWrite ? (charts) => editor.edit({ charts }) : undefined}
        />
        {dialog === 'display' && <DisplayDialog dashboard={dashboard} parameters={parameters} onClose={closeDialog} />}
        {dialog === 'variables' && (
          <VariablesDialog dashboard={dashboard} onChange={(change) => editor.edit(change)} onClose={closeDialog} />
        )}
        {dialog === 'rename' && (
          <RenameDialog
            title="Rename the dashboard"
            name={dashboard.name}
            onRename={(name) => editor.edit({ name })}
            onClose={closeDialog}
          />
        )}
        {dialog === 'delete' && (
          <DeleteDialog dashboard={dashboard} onDeleted={() => go('dashboards')} onClose={closeDialog} />
        )}
      </Page>
    </div>
  )
}

export function DashboardPage({
  id,
  parameters: given,
}: {
  id: string
  parameters: Record<string, string>
}): JSX.Element {
  const parameters = useRememberedChoices(id, given)
  const editor = useEditor(id)
  const { dashboard, loadError } = useShared(editor.state)

  if (dashboard) return <OpenDashboard dashboard={dashboard} editor={editor} parameters={parameters} />
  if (!loadError) return <Loading />
  return (
    <Page title="Dashboard">
      <Problem error={loadError} />
      <a href={link('dashboards')}>All dashboards</a>
    </Page>
  )
}
