/** Where the cells of a dashboard stand on its grid, and how an edit moves them. */
import { asNumber, type DashboardCell } from './document'

export const COLUMNS = 12
export const HEIGHT_MAX = 50

export interface Place {
  /** The cell's index among the dashboard's cells. */
  index: number
  x: number
  y: number
  width: number
  height: number
}

export type Move = 'wider' | 'narrower' | 'taller' | 'shorter' | 'earlier' | 'later' | 'remove'

const DEFAULT_SIZE = { width: 4, height: 3 }

const within = (value: number, min: number, max: number): number => Math.min(Math.max(Math.round(value), min), max)

const inReadingOrder = (a: Place, b: Place): number => a.y - b.y || a.x - b.x

function storedPlace(cell: DashboardCell, index: number): Place {
  const width = within(asNumber(cell.width) || DEFAULT_SIZE.width, 1, COLUMNS)
  return {
    index,
    x: within(asNumber(cell.xPos) ?? 0, 0, COLUMNS - width),
    y: within(asNumber(cell.yPos) ?? 0, 0, Number.MAX_SAFE_INTEGER),
    width,
    height: within(asNumber(cell.height) || DEFAULT_SIZE.height, 1, HEIGHT_MAX),
  }
}

/** How far down each column is taken. */
class Columns {
  private readonly bottoms: number[] = new Array(COLUMNS).fill(0)

  /** The first row below everything in these columns. */
  freeRow(x: number, width: number): number {
    return Math.max(...this.bottoms.slice(x, x + width))
  }

  take(place: Place): Place {
    this.bottoms.fill(place.y + place.height, place.x, place.x + place.width)
    return place
  }
}

/** The places of the cells, in reading order. Empty rows are left out, and a cell that would cover another moves down. */
export function placesOf(cells: DashboardCell[]): Place[] {
  const columns = new Columns()
  let emptyRows = 0

  return cells
    .map(storedPlace)
    .sort(inReadingOrder)
    .map((place) => {
      emptyRows = Math.max(emptyRows, place.y - columns.freeRow(0, COLUMNS))
      return columns.take({ ...place, y: Math.max(place.y - emptyRows, columns.freeRow(place.x, place.width)) })
    })
    .sort(inReadingOrder)
}

/** Gives each cell from `firstRank` on the first place that is free and, in reading order, after the cell before it. */
function packed(places: Place[], firstRank = 0, start: Pick<Place, 'x' | 'y'> = { x: 0, y: 0 }): Place[] {
  const columns = new Columns()
  let { x, y } = start

  return places.map((place, rank) => {
    if (rank < firstRank) return columns.take(place)

    while (x + place.width > COLUMNS || columns.freeRow(x, place.width) > y) {
      x = (x + 1) % COLUMNS
      if (x === 0) y++
    }
    return columns.take({ ...place, x, y })
  })
}

/** Whether the cells simply follow each other. Otherwise somebody has arranged them, and an edit must not undo that. */
function flows(places: Place[]): boolean {
  return packed(places).every(({ x, y }, rank) => x === places[rank]?.x && y === places[rank]?.y)
}

/** Keeps each cell in its columns, and moves it down only if it would cover the cells before it, or come before them. */
function pushedDown(places: Place[]): Place[] {
  const columns = new Columns()
  let previous = { x: -1, y: 0 }

  return places.map((place) => {
    const x = Math.min(place.x, COLUMNS - place.width)
    const y = Math.max(place.y, columns.freeRow(x, place.width), previous.y + Number(x <= previous.x))

    previous = { x, y }
    return columns.take({ ...place, x, y })
  })
}

/** Lets the two cells from `rank` on, which have changed their order, begin where the first of them was. */
function withPairPlaced(places: Place[], rank: number, start: Place | undefined): Place[] {
  return [...packed(places.slice(0, rank + 2), rank, start), ...places.slice(rank + 2)]
}

function withPlaces(cells: DashboardCell[], places: Place[]): DashboardCell[] {
  return [...places]
    .sort((a, b) => a.index - b.index)
    .map(({ index, x, y, width, height }) => ({ ...cells[index], xPos: x, yPos: y, width, height }))
}

/** The cells after a move of the one at `index`; `undefined` if that cell can go no further. */
export function moved(cells: DashboardCell[], index: number, move: Move): DashboardCell[] | undefined {
  const places = placesOf(cells)
  const rank = places.findIndex((place) => place.index === index)
  const before = [...places]
  const settled = flows(before) ? packed : pushedDown
  const [place] = rank < 0 ? [] : places.splice(rank, 1)
  if (!place) return undefined
  if (move === 'remove') return withPlaces(cells, settled(places))

  const step = (more: Move, less: Move): number => Number(move === more) - Number(move === less)
  const width = place.width + step('wider', 'narrower')
  const height = place.height + step('taller', 'shorter')
  const newRank = rank + step('later', 'earlier')
  const fits = width >= 1 && width <= COLUMNS && height >= 1 && height <= HEIGHT_MAX
  if (!fits || newRank < 0 || newRank > places.length) return undefined

  places.splice(newRank, 0, { ...place, width, height })
  const pairRank = Math.min(rank, newRank)
  return withPlaces(cells, settled(newRank === rank ? places : withPairPlaced(places, pairRank, before[pairRank])))
}

/** The cells after one of them has been dragged to another place or size; `undefined` if it has the same as before. */
export function dropped(cells: DashboardCell[], wanted: Place): DashboardCell[] | undefined {
  const places = placesOf(cells)
  const place = places.find(({ index }) => index === wanted.index)
  if (!place) return undefined

  const width = within(wanted.width, 1, COLUMNS)
  const height = within(wanted.height, 1, HEIGHT_MAX)
  const target = { ...place, x: within(wanted.x, 0, COLUMNS - place.width), y: Math.max(wanted.y, 0), width, height }
  const direction = inReadingOrder(target, place)
  if (direction === 0 && width === place.width && height === place.height) return undefined

  // A cell that is dropped on another one passes it.
  const isBefore = (other: Place): boolean => (inReadingOrder(other, target) || -direction) < 0
  const others = places.filter((other) => other !== place)
  const ordered = [...others.filter(isBefore), target, ...others.filter((other) => !isBefore(other))]
  return withPlaces(cells, flows(places) ? packed(ordered) : pushedDown(ordered))
}

/** Adds a cell after the last one, in the same row if it fits there. No other cell moves. */
export function appended(cells: DashboardCell[], cell: DashboardCell): DashboardCell[] {
  const places = placesOf(cells)
  const columns = new Columns()
  for (const place of places) columns.take(place)

  const added = storedPlace(cell, cells.length)
  const last = places.at(-1) ?? { x: 0, y: 0, width: 0 }
  const x = last.x + last.width
  const fitsBeside = x + added.width <= COLUMNS && columns.freeRow(x, added.width) <= last.y
  const position = fitsBeside ? { x, y: last.y } : { x: 0, y: columns.freeRow(0, COLUMNS) }

  return withPlaces([...cells, cell], [...places, { ...added, ...position }])
}
