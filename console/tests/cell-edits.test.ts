import { deepEqual, equal } from 'node:assert/strict'
import { test } from 'node:test'
import { withDraft } from '../src/dashboards/cell-editor/draft'
import {
  lookOf,
  specOf,
  unitOf,
  withColour,
  withLimit,
  withLook,
  withNewThreshold,
  withSpec,
  withUnit,
} from '../src/dashboards/cell-editor/edits'
import { readCell } from '../src/dashboards/model'
import { reachedThreshold, thresholdsOf } from '../src/dashboards/views/numbers'

test('running a template’s query again changes nothing in its cell', () => {
  const cell = { kind: 'Xy', queries: [{ query: 'from()', params: [1] }] }
  const [spec = {}] = readCell(cell).queries.map(specOf)
  equal(JSON.stringify(withSpec(cell, 0, spec)), JSON.stringify(cell))
})

test('a gauge’s limit that is cleared and typed again keeps its colour', () => {
  const limit = { id: 'a', type: 'min', hex: '#123456' }
  const cleared = withLimit({ kind: 'Gauge', colors: [limit] }, 'y', 'min', undefined)
  deepEqual(withLimit(cleared, 'y', 'min', -25).colors, [{ ...limit, value: -25 }])
})

test('a single value’s negative threshold colours all values above it', () => {
  const cell = readCell(withColour(withNewThreshold({ kind: 'Single_Stat' }), 1, { value: -15 }))
  const isBase = [-16, -15, 5].map((value) => reachedThreshold(value, thresholdsOf(cell, 'text'))?.isBase)
  deepEqual(isBase, [true, false, false])
})

test('the unit of a chart stays when it becomes a gauge', () => {
  equal(unitOf(readCell(withLook(withUnit({ kind: 'Xy' }, 'y', '°C'), 'Gauge')), 'y'), '°C')
})

test('a draft replaces its cell wherever that has moved, and never a cell that somebody else has changed', () => {
  const draft = { index: 0, original: { name: 'old' }, edited: { name: 'mine' } }
  const namesAfter = (...names: string[]) =>
    withDraft(
      names.map((name) => ({ name })),
      draft,
    ).map(({ name }) => name)

  deepEqual(namesAfter('other', 'old'), ['other', 'mine'])
  deepEqual(namesAfter('theirs'), ['theirs', 'mine'])
})

test('a ranking is a kind of its own, to which a cell can return', () => {
  const bars = withLook({ kind: 'Xy', ranking: true }, 'Bars')
  deepEqual(
    [bars, withLook(bars, 'Ranking')].map((cell) => lookOf(readCell(cell))),
    ['Bars', 'Ranking'],
  )
})
