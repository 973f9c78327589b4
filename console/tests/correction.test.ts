import { deepEqual, equal } from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { chartScope } from '../src/correction/chart-scope'
import { correctCommand, refusedDelete } from '../src/correction/command'
import { outcomeText, removalLead } from '../src/correction/outcomes'
import { changedReadings, nanosecondsOf, type Reading, sorted, stepOf, timeText } from '../src/correction/readings'
import type { QuerySpec } from '../src/explorer/query-spec'
import { type Selection, withSelection } from '../src/explorer/selection'
import { Table } from '../src/result/table'
import { randomSource } from './random.mjs'

const RANGE = { from: 1000, to: 2000 }
const IN_RANGE = 'time >= 1000ms AND time < 2000ms'

const reading = (content: string, time = 1n, room = 'hall'): Reading => ({
  series: { measurement: 'air', tags: { room } },
  field: 't',
  time,
  content,
})

/** The scope of a chart that has values at the seconds 60, 120 and 240. */
function scopeOf(spec: QuerySpec) {
  const result = new Table('sql')
  const values = ['01', '02', '04'].map((minute) => [`1970-01-01T00:${minute}:00Z`, 1])
  result.add({ columns: ['time', 't'], values })
  return chartScope({ db: 'home', ...spec }, RANGE, result)
}

test('times keep all their digits, also before 1970 and at the ends of the range', () => {
  const cases: [string, bigint][] = [
    ['1970-01-01T00:00:00Z', 0n],
    ['1970-01-01T00:00:10.5Z', 10_500_000_000n],
    ['1969-12-31T23:59:59.999999999Z', -1n],
    ['2026-09-21T14:13:20.123456789Z', 1_790_000_000_123_456_789n],
    ['1677-09-21T00:12:43.145224194Z', -9_223_372_036_854_775_806n],
    ['2262-04-11T23:47:16.854775806Z', 9_223_372_036_854_775_806n],
  ]
  for (const [text, time] of cases) deepEqual([nanosecondsOf(text), timeText(time, 'utc')], [time, text])
  equal(nanosecondsOf('1970-01-01T05:30:00.000000001+05:30'), 1n)
})

test('readings are sorted by their exact values, whatever their types', () => {
  const highestFirst = ['1e300', '9007199254740993i', '9007199254740992u', '85.0', '9i', '-0.5', '-10i']
  const readings = [...highestFirst].sort().map((content) => reading(content))
  const contents = (order: 'highest' | 'lowest') => sorted(readings, order).map(({ content }) => content)
  deepEqual(contents('highest'), highestFirst)
  deepEqual(contents('lowest'), highestFirst.reverse())
})

test('a step lists each series once, and its reverse has only the changes that were made', () => {
  const readings = [reading('85.0', 1_790_000_000_123_456_789n), reading('1i', 2n, 'attic'), reading('"on"', 3n)]
  deepEqual(stepOf(readings, 'old'), {
    series: [readings[0]?.series, readings[1]?.series],
    changes: [
      [{ series: 0, time: '1790000000123456789', field: 't', old: '85.0' }],
      [{ series: 1, time: '2', field: 't', old: '1i' }],
      [{ series: 0, time: '3', field: 't', old: '"on"' }],
    ],
  })
  deepEqual(stepOf(changedReadings(readings, { skipped: [0], expired: [2] }), 'new'), {
    series: [readings[1]?.series],
    changes: [[{ series: 0, time: '2', field: 't', new: '1i' }]],
  })
})

test('the outcome counts each reason for a skipped reading separately', () => {
  equal(outcomeText('Restored', { changed: 1, skipped: 0, expired: 0 }, 'air'), 'Restored 1 reading of air.')
  equal(
    outcomeText('Removed', { changed: 0, skipped: 1, expired: 2, missing: 3 }, 'air'),
    'Removed 0 readings of air. Skipped 1 reading that somebody has overwritten meanwhile. ' +
      'Skipped 2 readings that the retention policy no longer keeps. Skipped 3 readings that the node no longer had.',
  )
})

test('a chart from the tree has the same points in all languages, but only InfluxQL follows mappings', () => {
  const selection: Selection = {
    measurement: 'air',
    fields: [{ name: 't', type: 'float' }],
    filters: [{ tag: 'room', values: ['hall', "o'clock"] }],
    groupBy: [],
    function: 'mean',
    interval: 'auto',
    timeZone: 'UTC',
    tagColumns: [['room', 'room']],
  }
  const source = { database: 'home', policy: 'year', measurement: 'air', field: 't', timeZone: '', leftOut: [] }
  for (const lang of ['influxql', 'sql', 'flux']) {
    const room = lang === 'influxql' ? '"room"' : '"room"::tag'
    deepEqual(scopeOf(withSelection({ lang, db: 'home', rp: 'year' }, selection)), {
      ...source,
      usesMappings: lang === 'influxql',
      where: `WHERE ${IN_RANGE} AND (${room} = 'hall' OR ${room} = 'o\\'clock')`,
    })
  }
})

test('a typed InfluxQL statement keeps its own source, condition and time zone', () => {
  const condition = `WHERE (t = 85 OR room =~ /group by/) AND time > '2026-01-01'`
  const scope = scopeOf({ q: `SELECT max(t) FROM farm.year.air ${condition} GROUP BY time(1d) fill(0) tz('CET');` })
  deepEqual([scope?.database, scope?.policy, scope?.where, scope?.timeZone], ['farm', 'year', condition, "tz('CET')"])
  equal(scopeOf({ q: 'SELECT t FROM air LIMIT 5' })?.where, '')
})

test('another typed query without the time variable is limited to the times of its chart', () => {
  const scope = scopeOf({ lang: 'sql', q: "SELECT time, t FROM air WHERE room = 'hall' AND t > 80" })
  equal(scope?.where, `WHERE time >= 0ms AND time < 300000ms AND ("room"::tag = 'hall')`)
  deepEqual(scope?.leftOut, ['t > 80'])
})

test('a query whose bucket or measurement would be a guess has no scope', () => {
  const rest = '|> range(start: -1h) |> filter(fn: (r) => r._measurement == "air")'
  equal(scopeOf({ lang: 'flux', q: `from(bucket: "farm/year") ${rest}` })?.database, 'farm')

  const unclear = {
    influxql: ['SELECT t FROM /air/', 'SELECT t FROM air; SELECT t FROM farm..air', 'SHOW TAG KEYS FROM air'],
    sql: ['WITH air AS (SELECT * FROM farm.air) SELECT time, t FROM air'],
    flux: [
      `from(bucketID: "0123456789abcdef") ${rest}`,
      `name = "farm"\nfrom(bucket: name) ${rest}`,
      `from(bucket: "home" + "2") ${rest}`,
      `other = {bucket: "home"}\nfrom(bucket: "farm") ${rest}`,
      'from(bucket: "home") |> range(start: -1h)',
    ],
  }
  for (const [lang, queries] of Object.entries(unclear)) {
    for (const q of queries) equal(scopeOf({ lang, q }), undefined, q)
  }
})

test('only a DELETE that was refused for a condition on a field gets the command', () => {
  const refusal = 'shard 1: fields not supported in WHERE clause during deletion'
  const text = 'DELETE FROM a; -- spikes\ndelete FROM b WHERE v = 85; DROP SERIES WHERE v = 85'
  equal(refusedDelete(text, [undefined, refusal, 'not executed']), 'delete FROM b WHERE v = 85')
  equal(refusedDelete(text, [undefined, undefined, refusal]), undefined)
  equal(refusedDelete(text, ['database not found', 'not executed']), undefined)
})

test('a shell passes random names and statements to the command unchanged', () => {
  const { below, pick } = randomSource()
  const pieces = ["'", '"', '\\', '$HOME', '$(echo x)', '`echo x`', '!', ' ', '\n', ';', '*', '-', 'é']
  const text = () => Array.from({ length: 1 + below(8) }, () => pick(pieces)).join('')
  for (let round = 0; round < 30; round++) {
    const [db, statement] = [text(), `DELETE ${text()}`]
    const script = `hyperbytedb() { printf '%s\\0' "$@"; }; ${correctCommand(statement, { user: null, db })}`
    const words = execFileSync('sh', ['-c', script], { encoding: 'utf8' }).split('\0').slice(0, -1)
    deepEqual(words, ['correct', ...(db.startsWith('-') ? [`--db=${db}`] : ['--db', db]), statement])
  }
})

test('the text before a removal names the readings and their sensor, and only the consequences that apply', () => {
  const series = { measurement: 'air', tags: { room: 'hall' } }
  const readings = [1n, 2n].map((time) => ({ series, field: 'v', time, content: '85' }))
  const table = { measurement: 'air', mayHaveRollUps: false }
  const plain =
    'This removes only 2 readings of “air” (room=hall) from the database “home”. You can then undo that on this page.'

  equal(removalLead(table, readings, '“home”'), plain)
  equal(
    removalLead({ ...table, mayHaveRollUps: true }, readings, '“home”'),
    `${plain} Roll-ups that were already computed do not change.`,
  )
})
