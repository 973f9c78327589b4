import { deepEqual, equal, match } from 'node:assert/strict'
import { test } from 'node:test'
import { type Look, specOf, withKind, withLook, withSpec } from '../src/dashboards/cell-editor/edits'
import { specForNewCell } from '../src/dashboards/cell-editor/starting-query'
import type { DashboardCell } from '../src/dashboards/document'
import { readCell } from '../src/dashboards/model'
import { valueAge } from '../src/dashboards/views/value-age'
import { activeSelection, firstField, type Selection, toggleValue, withSelection } from '../src/explorer/selection'
import { lastPointsStatement } from '../src/influxql/last-points'
import { type Range, rangeBounds, timeBuckets } from '../src/influxql/range'
import { Table } from '../src/result/table'

const NOW = Date.parse('2026-01-05T12:30:00Z')
const CLICKED: Selection = {
  measurement: 'm',
  fields: [{ name: 'v', type: 'float' }],
  filters: [],
  groupBy: [],
  function: 'mean',
  interval: 'auto',
  timeZone: 'UTC',
  tagColumns: [['room', 'room']],
}

/** The builder's choices after a chart has gone through some kinds. */
function choicesAfter(chosen: Partial<Selection>, ...looks: Look[]): string {
  const chart = withSpec({ kind: 'Xy' }, 0, withSelection({ lang: 'influxql' }, { ...CLICKED, ...chosen }))
  const [spec = {}] = readCell(looks.reduce<DashboardCell>(withLook, chart)).queries.map(specOf)
  const selection = activeSelection(spec)

  return [selection?.function, selection?.interval, selection?.hold, selection?.groupBy]
    .flat()
    .filter(Boolean)
    .join(' ')
}

test('a built query that nobody has changed follows its cell’s kind', () => {
  equal(choicesAfter({}, 'Gauge'), 'last range room')
  equal(choicesAfter({}, 'States'), 'none auto room')
  equal(choicesAfter({}, 'Ranking'), 'mean range room')
  equal(choicesAfter({}, 'Bars'), 'mean auto')
  equal(choicesAfter({}, 'Ranking', 'Single value', 'States', 'Lines'), 'mean auto room')
})

test('a change of kind keeps what the user has chosen or typed, except for the interval of a ranking', () => {
  const typed = { kind: 'Xy', queries: [{ query: 'SELECT mean(v) FROM m', language: 'influxql' }] }

  equal(choicesAfter({ interval: '1d' }, 'Gauge'), 'mean 1d')
  equal(choicesAfter({ hold: '30d' }, 'Gauge'), 'last range 30d room')
  equal(choicesAfter({ function: 'increase', interval: '1d' }, 'Ranking'), 'increase range room')
  deepEqual(withLook(typed, 'Gauge').queries, typed.queries)
})

test('a change of kind in a cell’s menu keeps a built query', () => {
  const chart = withSpec({ kind: 'Xy' }, 0, withSelection({ lang: 'influxql' }, CLICKED))

  deepEqual(withKind(chart, { kind: 'Single_Stat' }).queries, chart.queries)
})

test('a new gauge from the Query page keeps a query that was typed, or whose aggregate was chosen', () => {
  const choices: Partial<Selection>[] = [{ function: 'max' }, { interval: '1d' }, { interval: 'range' }]
  const built = choices.map((chosen) => withSelection({}, { ...CLICKED, ...chosen }))
  const typed = { ...withSelection({}, CLICKED), q: 'SELECT mean(v) FROM m' }

  for (const spec of [...built, typed]) {
    deepEqual(specForNewCell(spec, readCell({ kind: 'Xy' }), readCell({ kind: 'Gauge' })), spec)
  }
})

test('a click chooses a sensor’s value before its attributes, and its state for a cell of states', () => {
  const fields = Object.entries({ battery: 'float', icon_str: 'string', state: 'string', value: 'float' }).map(
    ([name, type]) => ({ name, type }),
  )
  const withoutState = fields.filter(({ name }) => name !== 'state')

  deepEqual(
    [firstField(fields, false), firstField(fields, true), firstField(withoutState, true)].map((field) => field?.name),
    ['value', 'state', 'value'],
  )
})

test('a tag’s second value switches the grouping on, but a third leaves it off', () => {
  const one = toggleValue(CLICKED, 'room', 'a')
  const two = toggleValue(one, 'room', 'b')
  const three = toggleValue({ ...two, groupBy: [] }, 'room', 'c')

  deepEqual([one.groupBy, two.groupBy, three.groupBy], [[], ['room'], []])
})

test('the last points are looked up only for one statement that lists points', () => {
  const built = withSelection({}, { ...CLICKED, function: 'none' }).q ?? ''
  const others = [
    'SELECT last(v) FROM m WHERE $time',
    'SELECT v FROM (SELECT v FROM m) WHERE $time',
    'SELECT v FROM m WHERE $time LIMIT 5',
    'SELECT v FROM m WHERE $time; SELECT v FROM n WHERE $time',
  ]

  match(lastPointsStatement(built) ?? '', /WHERE \$time\s+GROUP BY \*\sORDER BY time DESC LIMIT 1$/)
  match(
    lastPointsStatement(`SELECT "limit" FROM m WHERE $time GROUP BY a tz('UTC'); -- a door`) ?? '',
    /GROUP BY a\s+ORDER BY time DESC LIMIT 1 tz\('UTC'\)$/,
  )
  deepEqual(others.filter(lastPointsStatement), [])
})

/** The age of an InfluxQL result whose value has the first of these times in January, and nulls at the others. */
function ageFor(query: string, range: Range, ...times: string[]): string | undefined {
  const table = new Table('influxql')
  table.add({ columns: ['time', 'v'], values: times.map((time, index) => [`2026-01-${time}:00Z`, index ? null : 1]) })
  const answer = {
    results: [{ table, messages: [] }],
    isCut: false,
    receivedAt: NOW,
    span: rangeBounds(range, NOW),
    buckets: timeBuckets(query, range, 'influxql', NOW),
  }

  const age = valueAge({ query, language: 'influxql' }, answer)
  return age && `${age.state} ${new Date(age.since).toISOString().slice(8, 16)}`
}

const WEEK: Range = { last: '7d' }
const grouped = (clause: string): string => `SELECT last(v) FROM m WHERE $time GROUP BY ${clause}`

test('a value is old if its time bucket has ended over an hour ago, or is an earlier day', () => {
  equal(ageFor('SELECT last(v) FROM m WHERE $time', WEEK, '05T11:00'), 'old 05T11:00')
  equal(ageFor(grouped('time($interval)'), WEEK, '05T10:00'), 'old 05T10:00')
  equal(ageFor(grouped('time(1d)'), WEEK, '04T00:00'), 'old 04T00:00')
  equal(ageFor(grouped('time(1h) fill(hold, 1d)'), WEEK, '05T11:00', '05T12:00'), 'expired 05T12:00')
})

test('a value is current after a short pause, in the range’s last time bucket, and as a summary of the range', () => {
  const cases: [string, Range, ...string[]][] = [
    [grouped('time(1m)'), WEEK, '05T12:00', '05T12:01'],
    [grouped('time(6h)'), WEEK, '05T06:00'],
    [grouped('time(1d)'), WEEK, '05T00:00'],
    [grouped('time(1d)'), { period: 'yesterday', timeZone: 'UTC' }, '04T00:00'],
    [grouped('time(1h) fill(hold, 1d)'), { period: 'today', timeZone: 'UTC' }, '05T12:00', '05T13:00'],
    ['SELECT max(v) FROM m WHERE $time', WEEK, '02T00:00'],
    ['SELECT mean(v) FROM m WHERE time > now() - 1d', WEEK, '04T12:30'],
    ['SELECT x FROM (SELECT sum(v) AS x FROM m WHERE $time)', { last: '1d' }, '04T12:30'],
  ]

  for (const [query, range, ...times] of cases) equal(ageFor(query, range, ...times), undefined, query)
})
