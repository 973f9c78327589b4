import { deepEqual, equal, ok } from 'node:assert/strict'
import { test } from 'node:test'
import type { DashboardCell } from '../src/dashboards/document'
import { appended, COLUMNS, dropped, type Move, moved, placesOf } from '../src/dashboards/layout'
import { randomSource } from './random.mjs'

const MOVES: Move[] = ['wider', 'narrower', 'taller', 'shorter', 'earlier', 'later', 'remove']

const namesInOrder = (cells: DashboardCell[]) => placesOf(cells).map(({ index }) => cells[index]?.name)

function assertNoSquareIsTakenTwice(cells: DashboardCell[]) {
  const taken = new Set<string>()
  for (const { x, y, width, height } of placesOf(cells)) {
    ok(x >= 0 && y >= 0 && x + width <= COLUMNS && width > 0 && height > 0)
    for (let square = 0; square < width * height; square++) {
      const key = `${x + (square % width)} ${y + Math.floor(square / width)}`
      ok(!taken.has(key), `two cells cover ${key}`)
      taken.add(key)
    }
  }
}

test('random moves change only the order or the size that they name, and no cell covers another', () => {
  const { below, pick } = randomSource()
  for (let round = 0; round < 100; round++) {
    let cells: DashboardCell[] = Array.from({ length: 1 + below(12) }, (_, name) => ({
      name,
      xPos: pick([undefined, below(14), -1, 'left']),
      yPos: pick([undefined, below(10), 1e9]),
      width: pick([undefined, 1 + below(14)]),
      height: 1 + below(4),
    }))

    for (let step = 0; step < 20 && cells.length > 0; step++) {
      assertNoSquareIsTakenTwice(cells)
      const expected = placesOf(cells).map(({ index, width, height }) => ({ name: cells[index]?.name, width, height }))
      const rank = below(expected.length)
      const move = pick(MOVES)
      const next = moved(cells, placesOf(cells)[rank]?.index ?? -1, move)
      if (!next) continue

      const [cell = { name: -1, width: 0, height: 0 }] = expected.splice(rank, 1)
      const changes = {
        wider: { width: cell.width + 1 },
        narrower: { width: cell.width - 1 },
        taller: { height: cell.height + 1 },
        shorter: { height: cell.height - 1 },
      }
      const newRank = rank + Number(move === 'later') - Number(move === 'earlier')
      if (move !== 'remove') expected.splice(newRank, 0, { ...cell, ...changes[move as 'wider'] })

      cells = next
      const actual = placesOf(cells).map(({ index, width, height }) => ({ name: cells[index]?.name, width, height }))
      deepEqual(actual, expected, move)
    }
  }
})

test('a tall cell keeps its two neighbours beside it when a later cell grows', () => {
  const cells = [
    { name: 'tall', width: 6, height: 4 },
    { name: 'upper', xPos: 6, width: 6, height: 2 },
    { name: 'lower', xPos: 6, yPos: 2, width: 6, height: 2 },
    { name: 'last', yPos: 4, width: 6, height: 2 },
  ]

  deepEqual(placesOf(moved(cells, 3, 'wider') ?? []).slice(0, 3), placesOf(cells).slice(0, 3))
  equal(moved(cells, 0, 'earlier'), undefined)
  equal(moved(cells, 3, 'later'), undefined)
})

test('an added cell comes last, fills its row, and moves no other cell', () => {
  const first = [{ name: 'a', xPos: 2, yPos: 7, width: 4, height: 3, binSize: 7 }]
  const cells = appended(appended(first, { name: 'b', width: 6, height: 3 }), { name: 'c', width: 6, height: 3 })

  deepEqual(namesInOrder(cells), ['a', 'b', 'c'])
  deepEqual(
    placesOf(cells).map(({ x, y }) => `${x} ${y}`),
    ['2 0', '6 0', '0 3'],
  )
  equal(cells[0]?.binSize, 7)
})

test('cells that somebody has arranged with gaps stay where they are when another one changes', () => {
  const cells = [
    { name: 'left', width: 3, height: 2 },
    { name: 'right', xPos: 9, width: 3, height: 2 },
    { name: 'middle', xPos: 4, yPos: 2, width: 4, height: 2 },
    { name: 'last', xPos: 9, yPos: 2, width: 2, height: 2 },
  ]

  for (const move of ['taller', 'shorter', 'wider', 'narrower', 'remove'] as const) {
    deepEqual(placesOf(moved(cells, 3, move) ?? []).slice(0, 3), placesOf(cells).slice(0, 3), move)
  }
  deepEqual(placesOf(moved(cells, 0, 'later') ?? []).slice(2), placesOf(cells).slice(2))
})

test('cells that are dragged anywhere stay on the grid, keep the wanted size and never cover each other', () => {
  const { below } = randomSource()
  for (const rowDistance of [0, 5]) {
    let cells = [0, 1, 2, 3, 4].reduce<DashboardCell[]>((all, name) => appended(all, { name }), [])
    if (rowDistance) cells = cells.map((cell, index) => ({ ...cell, yPos: rowDistance * index }))

    for (let turn = 0; turn < 200; turn++) {
      const wanted = { index: below(5), x: below(16) - 2, y: below(12) - 2, width: 1 + below(12), height: 1 + below(4) }
      cells = dropped(cells, wanted) ?? cells

      assertNoSquareIsTakenTwice(cells)
      deepEqual([cells[wanted.index]?.width, cells[wanted.index]?.height], [wanted.width, wanted.height])
      deepEqual(
        cells.map(({ name }) => name),
        [0, 1, 2, 3, 4],
      )
    }
  }
})
