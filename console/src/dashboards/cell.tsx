import type { CSSProperties, JSX } from 'preact'
import { useEffect, useErrorBoundary, useId, useRef, useState } from 'preact/hooks'
import type { TimeAxis } from '../chart/plot'
import { activeSelection, isNumeric } from '../explorer/selection'
import { moment } from '../format'
import { specOf } from './cell-editor/edits'
import type { Grip } from './dragging'
import type { Place } from './layout'
import { activeQueries, type CellModel, cellName, type QueryModel } from './model'
import { lastPointRequest } from './queries/last-point'
import { type QueryQueue, useAnswers } from './queries/queue'
import { reductionOf } from './queries/reduction'
import type { Answer, QueryRequest } from './queries/request'
import type { Outcome, Variables } from './queries/variables'
import { Note } from './views/note'
import { Message, Remark, View } from './views/view'

/** Cells this far beyond the screen are loaded too, so that they are ready when the user scrolls to them. */
const NEAR_MARGIN = '300px'

interface Props extends Omit<TimeAxis, 'span'> {
  cell: CellModel
  place: Place
  /** One for each of the cell's queries. */
  requests: Outcome<QueryRequest>[]
  queue: QueryQueue
  /** Missing in a preview. */
  onMenu?(button: HTMLElement): void
  /** Missing if the cell cannot be moved. */
  onGrab?(event: PointerEvent, grip: Grip): void
}

export const placeStyle = ({ x, y, width, height }: Place): CSSProperties => ({
  '--x': x + 1,
  '--y': y + 1,
  '--width': width,
  '--height': height,
})

/** A chart draws texts and booleans as states too. */
function showsStates(cell: CellModel, query: QueryModel): boolean {
  const hasNoNumbers = activeSelection(specOf(query))?.fields.some(isNumeric) === false
  return cell.kind === 'Mosaic' || (cell.kind === 'Xy' && hasNoNumbers)
}

export const requestsOf = (cell: CellModel, variables: Variables): Outcome<QueryRequest>[] =>
  activeQueries(cell).map((query) =>
    variables.request({
      ...query.source,
      ...lastPointRequest(cell, query),
      reduction: reductionOf(cell),
      showsStates: showsStates(cell, query),
    }),
  )

function useIsNear(element: { current: HTMLElement | null }): boolean {
  const [isNear, setNear] = useState(false)

  useEffect(() => {
    const update = (entries: IntersectionObserverEntry[]): void => setNear(entries.at(-1)?.isIntersecting ?? false)
    const observer = new IntersectionObserver(update, { rootMargin: NEAR_MARGIN })
    if (element.current) observer.observe(element.current)
    return () => observer.disconnect()
  }, [element])

  return isNear
}

/** The last complete list of answers, which stays the same object until one of them changes. */
function useLastAnswers(current: (Answer | undefined)[]): Answer[] | undefined {
  const last = useRef<Answer[] | undefined>(undefined)
  const answers = current.filter((answer) => answer !== undefined)
  const isSame = last.current?.length === answers.length && last.current.every((old, at) => old === answers[at])

  if (answers.length === current.length && !isSame) last.current = answers
  return last.current
}

function Body({ cell, requests, queue, isNear, onRange, onReset }: Props & { isNear: boolean }): JSX.Element {
  const current = useAnswers(queue, isNear, (answerOf) =>
    requests.map((request) => ('ready' in request ? answerOf(request.ready) : undefined)),
  )
  const answers = useLastAnswers(current)
  // One cell's odd options or data must not take the other cells with them.
  const [drawingError, reset] = useErrorBoundary()
  useEffect(() => reset(), [answers, cell])

  const failure = requests.find((request) => 'failure' in request)
  const old = answers?.find(({ refreshError }) => refreshError)
  const content = (): JSX.Element => {
    if (drawingError) return <Message isError>This cell cannot be drawn: {String(drawingError)}</Message>
    if (failure?.variable) return <Message>Needs a value for “{failure.variable}”</Message>
    if (failure) return <Message isError>{failure.failure}</Message>
    if (cell.kind === 'Markdown') return <Note text={cell.note} />
    if (!answers) return <p class="cell-message loading">Loading…</p>
    return <View cell={cell} answers={answers} isNear={isNear} onRange={onRange} onReset={onReset} />
  }

  return (
    <div class={old ? 'cell-body old' : 'cell-body'} aria-busy={!failure && current.includes(undefined)}>
      {content()}
      {!failure && old && (
        <Remark texts={[`Old result of ${moment(old.receivedAt ?? Number.NaN)}: ${old.refreshError?.message}`]} />
      )}
    </div>
  )
}

export function Cell(props: Props): JSX.Element {
  const { cell, place, onMenu, onGrab } = props
  const element = useRef<HTMLElement>(null)
  const isNear = useIsNear(element)
  const titleId = useId()

  const name = cellName(cell)
  return (
    <article
      ref={element}
      class={place.width === 1 ? 'cell narrowest' : 'cell'}
      data-kind={cell.kind}
      style={placeStyle(place)}
      aria-labelledby={titleId}
    >
      <header class={onGrab && 'grip'} onPointerDown={(event) => onGrab?.(event, 'heading')}>
        <h2 id={titleId} title={name}>
          {name}
        </h2>
        {onMenu && (
          <button
            type="button"
            class="quiet"
            aria-label={`Menu of ${name}`}
            aria-haspopup="dialog"
            onClick={(event) => onMenu(event.currentTarget)}
          >
            ⋯
          </button>
        )}
      </header>
      <Body {...props} isNear={isNear} />
      {onGrab && <span class="corner" title="Drag to resize" onPointerDown={(event) => onGrab(event, 'corner')} />}
    </article>
  )
}
