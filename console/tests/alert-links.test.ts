import { deepEqual } from 'node:assert/strict'
import { test } from 'node:test'
import { filterText } from '../src/alerts/filters'
import { linkedLeftOut, linkedSource, newAlertParameters } from '../src/alerts/from-query'
import type { QuerySpec } from '../src/explorer/query-spec'
import { type Selection, withSelection } from '../src/explorer/selection'

/** What the form watches in one line, followed by what it lists as left out. */
function formFor(spec: QuerySpec): string[] {
  const parameters = newAlertParameters({ db: 'home', ...spec })
  const { measurement, field, filters } = linkedSource(parameters, 'home')
  return [[`${measurement} ${field}`, ...filters.map(filterText)].join('; '), ...linkedLeftOut(parameters)]
}

function assertForms(lang: string, cases: [query: string, ...form: string[]][]): void {
  for (const [q, ...expected] of cases) deepEqual(formFor({ lang, q }), expected, q)
}

test('the form takes over values, patterns and exclusions from InfluxQL', () => {
  const select = 'SELECT mean("t") AS m FROM air WHERE $time AND'
  assertForms('influxql', [
    [`${select} room = 'attic' GROUP BY time($interval), room fill(none)`, 'air t; room: attic'],
    [`${select} (room::tag = 'a' OR "room" = 'b') tz('UTC')`, 'air t; room: a, b'],
    [`${select} (room != 'a' AND room <> 'b') AND time > now() - 1h`, 'air t; room: all but a, b'],
    [`${select} path =~ /^\\/mnt/ AND tz !~ /x/`, 'air t; path: /^/mnt/; tz: all but /x/'],
    ['SELECT t::field, *::tag FROM "home".."air" ORDER BY time DESC LIMIT 5;', 'air t'],
  ])
})

test('the form lists every other part of an InfluxQL statement as left out', () => {
  assertForms('influxql', [
    ['SELECT derivative(mean(t), 1s) FROM air', 'air t', 'derivative(mean(t), 1s)'],
    ['SELECT 100 - mean(t) AS x, max(t), min(u) FROM air', 'air t', '100 - mean(t)', 'u'],
    ['SELECT sum(t) FROM air SLIMIT 2', 'air t', 'sum(t)', 'SLIMIT 2'],
    [`SELECT t FROM air WHERE $time AND a = 'x' OR b = 'y'`, 'air t', `$time AND a = 'x' OR b = 'y'`],
    [`SELECT t FROM air WHERE (a != 'x' OR a != 'y') AND b = 'z'`, 'air t; b: z', `(a != 'x' OR a != 'y')`],
    [
      `SELECT t FROM air WHERE a =~ /x/ AND a != 'x1' AND b = '' AND t > 5`,
      'air t; a: /x/',
      `a != 'x1'`,
      `b = ''`,
      't > 5',
    ],
    ['SELECT t FROM air, soil', 'air t', 'FROM air, soil'],
    [
      `SELECT sum(m) FROM (SELECT max(t) AS m FROM air WHERE a = 'x') WHERE b = 'y'`,
      'air t; a: x',
      `SELECT sum(m) FROM (…) WHERE b = 'y'`,
    ],
    ['SELECT u FROM soil; SELECT t FROM air', 'air t', 'SELECT u FROM soil;…'],
  ])
})

test('the form takes over the conditions of SQL, and lists what it leaves out', () => {
  const select = 'SELECT toStartOfInterval(time, $interval) AS b, avg(t) FROM air WHERE'
  assertForms('sql', [
    [`${select} time BETWEEN x AND y AND a IN ('x', 'y') AND b NOT IN ('z')`, 'air t; a: x, y; b: all but z'],
    [
      `${select} a LIKE 'web_.%' AND b NOT ILIKE '%x%' AND c LIKE '%'`,
      'air t; a: /^web.\\./; c: /^/; b: all but /(?i)x/',
    ],
    [`${select} NOT a = 'x' GROUP BY b HAVING avg(t) > 3`, 'air t', `NOT a = 'x'`, 'HAVING avg(t) > 3'],
    ['SELECT time, room, t FROM air', 'air t', 'room'],
    ['SELECT time, t / u FROM air JOIN soil USING time', 'air t', 't / u', 'FROM air JOIN soil USING time'],
  ])
})

test('the form takes over the filters of a Flux script, and lists the steps that it leaves out', () => {
  const start = 'from(bucket: "home") |> range(start: -1h) |> filter(fn: (r) => r._measurement == "air")'
  const air = `${start} |> filter(fn: (r) => r["_field"] == "t"`
  assertForms('flux', [
    [`${air} and r.a == "x") |> aggregateWindow(every: 1m, fn: mean) |> yield()`, 'air t; a: x'],
    [`${air} and r.a != "x" and r["b"] =~ /y/, onEmpty: "drop")`, 'air t; a: all but x; b: /y/'],
    [`${air} or r._field == "u") |> derivative(unit: 1s)`, 'air t', 'u', 'derivative(unit: 1s)'],
    [`${air} and r._value == "on" and r.a == "\${x}")`, 'air t', 'r._value == "on"', `r.a == "\${x}"`],
    [`${air}) |> aggregateWindow(every: 1m, fn: sum)`, 'air t', 'aggregateWindow(every: 1m, fn: sum)'],
    [`${start} |> filter(fn: (r) => r._field =~ /t/)`, 'air ', '_field: /t/'],
    [`${air})\nfrom(bucket: "b")`, 'air t', 'from(bucket: "b")'],
  ])
})

test('of a selection in the tree, the form leaves out further fields and a sum', () => {
  const selection: Selection = {
    measurement: 'air',
    fields: ['t', 'u'].map((name) => ({ name, type: 'float' })),
    filters: [{ tag: 'room', values: ['a', 'b'] }],
    groupBy: [],
    function: 'sum',
    interval: 'auto',
    timeZone: 'UTC',
    tagColumns: [['room', 'room']],
  }
  deepEqual(formFor(withSelection({ db: 'home' }, selection)), ['air t; room: a, b', 'sum(t)', 'u'])
})
