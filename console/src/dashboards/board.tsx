/** The cells of a dashboard, with the lists that choose what they show, and the menu that edits them. */
import type { JSX } from 'preact'
import { useMemo, useRef, useState } from 'preact/hooks'
import { rangeOf, rangeText } from '../influxql/range'
import { useShared } from '../shared'
import { zone } from '../time/zone'
import { choose, chosenLabels, chosenRange, queryLink, useKeptGuesses, withOpening } from './address'
import { Cell, placeStyle, requestsOf } from './cell'
import { withKind } from './cell-editor/edits'
import { type CellEdits, CellMenu } from './cell-menu'
import { Controls } from './controls'
import { RenameDialog } from './dialogs'
import type { Dashboard, DashboardCell } from './document'
import { type CellModel, cellName, queriesOf, readCell } from './model'
import { useDragging } from './dragging'
import { appended, COLUMNS, moved, placesOf } from './layout'
import { QueryQueue, useAnswers } from './queries/queue'
import { requestFor } from './queries/request'
import { runQuery } from './queries/run'
import { Variables } from './queries/variables'

interface Props {
  dashboard: Dashboard
  parameters: Record<string, string>
  /** Missing if the user may not change dashboards. */
  onEdit?(cells: DashboardCell[]): void
  onOpenEditor(index: number): void
}

interface Removal {
  name: string
  before: DashboardCell[]
  after: DashboardCell[]
}

/** Dragging over a chart sets the range of all, and a double click returns to the range before the first drag. */
function useZoom(range: string | undefined): { onRange(from: number, to: number): void; onReset(): void } {
  const zoom = useRef<{ from?: string; to: string } | undefined>(undefined)
  const isZoomed = zoom.current !== undefined && zoom.current.to === range

  return {
    onRange: (from, to) => {
      zoom.current = { from: isZoomed ? zoom.current?.from : range, to: rangeText({ from, to }) }
      choose({ range: zoom.current.to })
    },
    onReset: () => {
      if (isZoomed) choose({ range: zoom.current?.from ?? rangeText(chosenRange({})) })
    },
  }
}

export function Board({ dashboard, parameters: chosen, onEdit, onOpenEditor }: Props): JSX.Element {
  const parameters = withOpening(chosen, dashboard)
  const cells = dashboard.charts
  const models = useMemo(() => cells.map(readCell), [cells])
  const queue = useMemo(() => new QueryQueue(runQuery), [])
  const places = useMemo(() => placesOf(cells), [cells])
  // A range such as Today depends on the zone.
  useShared(zone)
  const range = chosenRange(parameters)
  const zoom = useZoom(parameters.range)
  const [menu, setMenu] = useState<{ index: number; opener: HTMLElement }>()
  const [renamedIndex, setRenamedIndex] = useState<number>()
  const [enlargedIndex, setEnlargedIndex] = useState<number>()
  const dragging = useDragging(cells, onEdit)
  const [removal, setRemoval] = useState<Removal>()

  const { variables, requests } = useAnswers(queue, true, (answerOf) => {
    const variables = new Variables(dashboard.variables, chosenLabels(parameters), range, answerOf)
    return { variables, requests: models.map((cell) => requestsOf(cell, variables)) }
  })
  useKeptGuesses(chosen, variables.guesses)

  const change = (index: number, options: DashboardCell): void =>
    onEdit?.(cells.map((cell, at) => (at === index ? { ...cell, ...options } : cell)))
  const editsOf = (index: number, cell: CellModel): CellEdits => ({
    canMove: (move) => moved(cells, index, move) !== undefined,
    changeKind: (kind) => change(index, withKind(cells[index] ?? {}, { kind })),
    openEditor: () => onOpenEditor(index),
    duplicate: () => {
      setMenu(undefined)
      onEdit?.(appended(cells, { ...cells[index], name: `${cellName(cell)} (copy)` }))
    },
    rename: () => {
      setMenu(undefined)
      setRenamedIndex(index)
    },
    move: (move) => {
      const after = moved(cells, index, move)
      if (!after) return

      onEdit?.(after)
      if (move !== 'remove') return
      setMenu(undefined)
      setRemoval({ name: cellName(cell), before: cells, after })
    },
  })
  const queryLinksOf = (cell: CellModel): string[] =>
    queriesOf(cell).map((query) => {
      const request = variables.request(query)
      return queryLink('ready' in request ? request.ready : requestFor(query, range, []), range)
    })

  const isEnlarged = enlargedIndex !== undefined
  const shownPlaces = isEnlarged ? [{ index: enlargedIndex, x: 0, y: 0, width: COLUMNS, height: 1 }] : places
  const enlarge = (index: number): void => {
    setMenu(undefined)
    setEnlargedIndex(index)
  }

  const menuCell = menu && models[menu.index]
  return (
    <>
      <Controls
        variables={variables.resolved}
        range={range}
        linkedZone={parameters.zone}
        refresh={parameters.refresh}
        queue={queue}
      />
      {parameters.range && !rangeOf(parameters.range) && (
        <p class="note lead">“{parameters.range}” is not a time range, so the last hour is shown.</p>
      )}
      {cells.length === 0 && (
        <p class="empty">This dashboard has no cells.{onEdit && ' Click “New cell” to add one.'}</p>
      )}
      {isEnlarged && (
        <p class="tools lead">
          <button type="button" ref={focusOnce} onClick={() => setEnlargedIndex(undefined)}>
            Show all cells
          </button>
        </p>
      )}
      <div class={isEnlarged ? 'cell-grid enlarged' : 'cell-grid'}>
        {shownPlaces.map((place) => (
          // A removal gives the later cells other indexes, and no cell must show what another has loaded.
          <Cell
            key={`${place.index} of ${cells.length}`}
            cell={models[place.index] ?? readCell({})}
            place={place}
            requests={requests[place.index] ?? []}
            queue={queue}
            onMenu={(opener) => setMenu({ index: place.index, opener })}
            onGrab={onEdit && !isEnlarged ? (event, grip) => dragging.start(event, place, grip) : undefined}
            {...zoom}
          />
        ))}
        {dragging.landing && <div class="landing" style={placeStyle(dragging.landing)} />}
      </div>
      {menu && menuCell && (
        <CellMenu
          key={menu}
          cell={menuCell}
          opener={menu.opener}
          queryLinks={queryLinksOf(menuCell)}
          edits={onEdit && !isEnlarged ? editsOf(menu.index, menuCell) : undefined}
          onEnlarge={isEnlarged ? undefined : () => enlarge(menu.index)}
          onClose={() => setMenu((open) => (open === menu ? undefined : open))}
        />
      )}
      {renamedIndex !== undefined && (
        <RenameDialog
          title="Rename the cell"
          name={models[renamedIndex]?.title ?? ''}
          onRename={(name) => change(renamedIndex, { name })}
          onClose={() => setRenamedIndex(undefined)}
        />
      )}
      {removal?.after === cells && (
        <RemovalNotice
          name={removal.name}
          onUndo={() => onEdit?.(removal.before)}
          onDismiss={() => setRemoval(undefined)}
        />
      )}
    </>
  )
}

function RemovalNotice({ name, onUndo, onDismiss }: { name: string; onUndo(): void; onDismiss(): void }): JSX.Element {
  return (
    <p class="tools removal-notice" role="status">
      The cell “{name}” was removed.
      <button type="button" ref={focusOnce} onClick={onUndo}>
        Undo
      </button>
      <button type="button" onClick={onDismiss}>
        Dismiss
      </button>
    </p>
  )
}

/** The menu that had the keyboard focus has gone. */
const focusOnce = (button: HTMLElement | null): void => button?.focus({ preventScroll: true })
