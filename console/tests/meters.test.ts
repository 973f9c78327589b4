import { deepEqual, equal, match } from 'node:assert/strict'
import { test } from 'node:test'
import { activeSelection, readSelection, type Selection, withSelection } from '../src/explorer/selection'
import { followsSeries, statements } from '../src/influxql/statements'

const PLAIN: Selection = {
  measurement: 'm',
  fields: [{ name: 'v', type: 'float' }],
  filters: [],
  groupBy: [],
  function: 'mean',
  interval: '1h',
  timeZone: 'UTC',
  tagColumns: [],
}
const METER: Selection = { ...PLAIN, function: 'increase', hold: '7d' }

test('a selection that was saved without held values still stands for its statement', () => {
  const q = 'SELECT mean("v") AS "mean_v"\nFROM "m"\nWHERE $time\nGROUP BY time(1h) fill(none)'

  deepEqual(activeSelection({ q, selection: JSON.stringify(PLAIN) }), PLAIN)
})

test('increase and held values are reset by a language or a function that lacks them', () => {
  match(withSelection({}, METER).q ?? '', /^SELECT increase\("v"\).* fill\(hold, 7d\)$/s)

  for (const lang of ['sql', 'flux']) deepEqual(withSelection({ lang }, METER), withSelection({ lang }, PLAIN))
  deepEqual(withSelection({}, { ...METER, function: 'sum' }), withSelection({}, { ...PLAIN, function: 'sum' }))
})

test('a link cannot put its own text into the limit of held values', () => {
  equal(readSelection({ selection: JSON.stringify({ ...PLAIN, hold: '1h); DROP DATABASE d' }) }), undefined)
})

test('a statement follows series only if it calls increase or fills with hold', () => {
  const following = ['SELECT INCREASE (v) FROM m', 'SELECT x FROM (SELECT last(v) AS x FROM m FILL( hold, 1d))']
  const ordinary = [
    'SELECT mean(increase) FROM m GROUP BY hold fill(none)',
    `SELECT "increase(v)" FROM /increase(d)/ WHERE a = 'fill(hold' /* increase(v) */`,
  ]

  deepEqual(statements([...following, ...ordinary].join(';')).map(followsSeries), [true, true, false, false])
})
