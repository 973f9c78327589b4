/** The menu of a cell. It stays where it was opened, so that a button can be pressed again while the cell moves. */
import type { JSX } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import { px } from '../format'
import { type CellModel, cellName, KINDS } from './model'
import type { Move } from './layout'
import { Note } from './views/note'

const MOVES: [Move, string][] = [
  ['wider', 'Wider'],
  ['narrower', 'Narrower'],
  ['taller', 'Taller'],
  ['shorter', 'Shorter'],
  ['earlier', 'Earlier'],
  ['later', 'Later'],
]
const SCREEN_MARGIN_PX = 8

export interface CellEdits {
  canMove(move: Move): boolean
  move(move: Move): void
  changeKind(kind: string): void
  rename(): void
  openEditor(): void
  duplicate(): void
}

interface Props {
  cell: CellModel
  /** The button that has opened the menu. */
  opener: HTMLElement
  /** The addresses of the cell's queries on the Query page. */
  queryLinks: string[]
  /** Missing if the user may not change dashboards. */
  edits?: CellEdits
  /** Missing if the cell is enlarged already. */
  onEnlarge?(): void
  onClose(): void
}

function placeBelow(menu: HTMLElement, opener: HTMLElement): void {
  const { right, bottom } = opener.getBoundingClientRect()
  const lowestTop = innerHeight - menu.offsetHeight - SCREEN_MARGIN_PX

  menu.style.left = px(Math.max(SCREEN_MARGIN_PX, right - menu.offsetWidth))
  menu.style.top = px(Math.max(SCREEN_MARGIN_PX, Math.min(bottom, lowestTop)))
}

function KindSelect({ cell, edits }: { cell: CellModel; edits: CellEdits }): JSX.Element {
  const { kind } = cell
  // A kind that is not drawn stays in the list while the menu is open, so that the user can return to it.
  const undrawnKind = useRef(kind ? undefined : cell.storedKind).current

  return (
    <label class="choose">
      <span>Kind</span>
      <select value={kind ?? undrawnKind} onChange={(event) => edits.changeKind(event.currentTarget.value)}>
        {undrawnKind !== undefined && <option value={undrawnKind}>{undrawnKind}</option>}
        {Object.entries(KINDS)
          .filter(([value]) => value !== 'Markdown')
          .map(([value, label]) => (
            <option key={value} value={value}>
              {label}
            </option>
          ))}
      </select>
    </label>
  )
}

function EditButtons({ cell, edits }: { cell: CellModel; edits: CellEdits }): JSX.Element {
  return (
    <>
      <button type="button" onClick={edits.openEditor}>
        Edit…
      </button>
      {cell.kind !== 'Markdown' && (
        <>
          <button type="button" onClick={edits.rename}>
            Rename…
          </button>
          <KindSelect cell={cell} edits={edits} />
        </>
      )}
      {MOVES.map(([move, label]) => (
        // A disabled button would lose the keyboard focus.
        <button
          key={move}
          type="button"
          class="half"
          aria-disabled={!edits.canMove(move)}
          onClick={() => edits.move(move)}
        >
          {label}
        </button>
      ))}
      <button type="button" onClick={edits.duplicate}>
        Duplicate
      </button>
      <button type="button" class="bad" onClick={() => edits.move('remove')}>
        Remove
      </button>
    </>
  )
}

export function CellMenu({ cell, opener, queryLinks, edits, onEnlarge, onClose }: Props): JSX.Element {
  const element = useRef<HTMLDivElement>(null)

  useLayoutEffect(() => {
    const menu = element.current
    if (!menu) return undefined

    placeBelow(menu, opener)
    menu.querySelector<HTMLElement>('a, button')?.focus()
    return () => queueMicrotask(() => document.activeElement === document.body && opener.focus({ preventScroll: true }))
  }, [opener])

  // Old tablets have no popovers, which would do this by themselves.
  useLayoutEffect(() => {
    const listening = new AbortController()
    const { signal } = listening
    const isOutside = ({ target }: Event): boolean => !element.current?.contains(target as Node)

    addEventListener('pointerdown', (event) => isOutside(event) && onClose(), { signal })
    addEventListener('keydown', ({ key }) => key === 'Escape' && onClose(), { signal })
    return () => listening.abort()
  }, [onClose])

  const note = cell.kind === 'Markdown' || cell.showsNoteIfEmpty ? '' : cell.note
  return (
    <div ref={element} class="cell-menu" role="dialog" aria-label={`Menu of ${cellName(cell)}`}>
      {queryLinks.map((href, index) => (
        <a key={href} class="button" href={href}>
          {queryLinks.length > 1 ? `Open query ${index + 1} in Query` : 'Open in Query'}
        </a>
      ))}
      {onEnlarge && (
        <button type="button" onClick={onEnlarge}>
          Enlarge
        </button>
      )}
      {edits && <EditButtons cell={cell} edits={edits} />}
      {note && <Note text={note} />}
    </div>
  )
}
