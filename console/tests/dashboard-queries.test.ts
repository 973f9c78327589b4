import { deepEqual, equal, match, ok } from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { QueryQueue } from '../src/dashboards/queries/queue'
import { referencesIn, withLiterals } from '../src/dashboards/queries/references'
import type { Answer, QueryRequest } from '../src/dashboards/queries/request'
import { Variables } from '../src/dashboards/queries/variables'
import { windowPeriodMs } from '../src/flux/window-period'
import { Table } from '../src/result/table'

const HOUR_MS = 3_600_000
const NOW = Date.parse('2026-03-01T00:00:00Z')
const interpolated = (code: string) => `\${${code}}`

function answerWith(...values: string[]): Answer {
  const table = new Table('flux')
  table.add({ columns: ['_value'], values: values.map((value) => [value]) })
  return { results: [{ table, messages: [] }], isCut: false }
}

test('the window follows the shortest range that a script reads', () => {
  const expected = {
    'range(start: v.timeRangeStart, stop: v.timeRangeStop)': 10_000,
    'range(start: -1m)': 1000,
    'range(start: -1d, stop: now())': 240_000,
    'range(start: -2d, stop: -1d)': 240_000,
    'range(stop: v.timeRangeStop, start: -1w)': 1_800_000,
    'range(start: -1h30m)': 15_000,
    'range(start: -10h)': 100_000,
    'range(start: 2026-02-27T00:00:00Z)': 600_000,
    'range(start: -30d) |> range(start: -3h)': 60_000,
    'start = -12h\nfrom(bucket: "b") |> range(start)': 120_000,
    'range(start: -1d) // range(start: -1m)': 240_000,
    'range(start: -1d) |> range(start: today())': 10_000,
    'range(start: 0)': 10_000,
    'buckets()': 10_000,
  }

  for (const [script, window] of Object.entries(expected)) {
    equal(windowPeriodMs(script, { from: NOW - HOUR_MS, to: NOW }, NOW), window, script)
  }
  const computed = 'range(start: date.truncate(t: v.timeRangeStart, unit: 1d))'
  equal(windowPeriodMs(computed, { from: NOW - 720 * HOUR_MS, to: NOW }, NOW), HOUR_MS)
})

test('variables are found in code and in interpolations, but not in comments, texts or members', () => {
  const script = `f(a: v.one, b: v["t w o"], c: "v.no ${interpolated('v.three')} \\${interpolated('v.no')}", d: r.v.no) // v.no
    |> range(start: v.timeRangeStart) |> filter(fn: (r) => r.x =~ /v.no/)`

  deepEqual(
    referencesIn(script).map(({ name }) => name),
    ['one', 't w o', 'three'],
  )
  deepEqual(referencesIn('option v = {host: "a"}\nv.host'), [])
  equal(
    withLiterals('f(a: v.x, b: v.y)', new Map([['x', `"${interpolated('1')}`]])),
    `f(a: "\\"\\${interpolated('1')}", b: v.y)`,
  )
})

test('a variable takes the chosen label, then the selected one, then the first, and passes a map’s value', () => {
  const definitions = [
    { name: 'site', type: 'map', values: { Hill: 'north', Valley: 'south' } },
    { name: 'pump', type: 'query', query: 'pumps(site: v.site)', selected: ['p2'] },
  ]
  const answerOf = ({ values }: QueryRequest) =>
    values[0]?.[1] === 'north' ? answerWith('p2', 'p1') : answerWith('p4', 'p3')
  const valuesFor = (chosen: Record<string, string>) => {
    const variables = new Variables(definitions, new Map(Object.entries(chosen)), { last: '1h' }, answerOf)
    const request = variables.request({ query: 'v.pump' })
    return 'ready' in request ? request.ready.values : request
  }

  deepEqual(valuesFor({}), [['pump', 'p2']])
  deepEqual(valuesFor({ pump: 'p1' }), [['pump', 'p1']])
  deepEqual(valuesFor({ pump: 'p1', site: 'Valley' }), [['pump', 'p3']])
})

test('a bucket is the selected one, also by its database, or else the first for which other variables have values', () => {
  const answerOf = ({ query, values }: QueryRequest) => {
    if (query === 'buckets()') return answerWith('_tasks', 'home', 'telegraf/a', 'telegraf/autogen', 'zoo')
    return ['telegraf/autogen', 'zoo'].includes(values[0]?.[1] ?? '') ? answerWith('pi') : answerWith()
  }
  const bucketFor = (selected: string[], hostQuery = 'hosts(bucket: v.bucket)') => {
    const definitions = [
      { name: 'bucket', type: 'query', query: 'buckets()', selected },
      { name: 'host', type: 'query', query: hostQuery },
    ]
    const variables = new Variables(definitions, new Map(), { last: '1h' }, answerOf)
    variables.request({ query: 'f(a: v.host, b: v.bucket)', language: 'flux' })
    const outcome = variables.resolved.get('bucket')
    return outcome && 'ready' in outcome ? [outcome.ready.chosen.label, outcome.ready.missingLabel] : outcome
  }

  deepEqual(bucketFor([]), ['telegraf/autogen', undefined])
  deepEqual(bucketFor([], 'hosts()'), ['home', undefined])
  deepEqual(bucketFor(['home']), ['home', undefined])
  deepEqual(bucketFor(['telegraf']), ['telegraf/autogen', undefined])
  deepEqual(bucketFor(['gone']), ['telegraf/autogen', 'gone'])
})

test('a variable that is undefined, empty or part of a circle fails by its name', () => {
  const definitions = [
    { name: 'a', type: 'query', query: 'v.b' },
    { name: 'b', type: 'query', query: 'v.a' },
    { name: 'empty', type: 'query', query: 'nothing()' },
  ]
  const outcomeOf = (query: string) =>
    JSON.stringify(new Variables(definitions, new Map(), { last: '1h' }, () => answerWith()).request({ query }))

  match(outcomeOf('v.a'), /failure.*a → b → a/)
  match(outcomeOf('v.constructor'), /failure.*“constructor” is not defined/)
  match(outcomeOf('v.empty'), /failure.*“empty” has no values/)
  match(outcomeOf('f = (v) => v.member'), /ready/)
})

test('the queue runs four queries at once, none that is far away, and cancels those that nobody watches', async () => {
  const runs: { query: string; signal: AbortSignal; end(): void }[] = []
  const queue = new QueryQueue(
    ({ query }, signal) => new Promise((resolve) => runs.push({ query, signal, end: () => resolve(answerWith()) })),
  )
  const watch = (queries: string, isNear: boolean) =>
    queue.watch(
      [...queries].map((query) => ({ query, values: [] })),
      { isNear, redraw: () => {} },
    )
  const started = async () => {
    await setImmediate()
    return runs.map(({ query }) => query).join('')
  }

  watch('z', false)
  const leave = watch('abcdef', true)
  watch('a', true)
  equal(await started(), 'abcd')

  // A refresh that falls due while queries run only waits for them.
  const firstRefresh = queue.refresh()
  runs[0]?.end()
  equal(await started(), 'abcde')

  leave()
  await firstRefresh
  deepEqual(
    runs.map(({ signal }) => signal.aborted),
    [false, true, true, true, true],
  )
  ok(queue.answerOf({ query: 'a', values: [] }))

  void queue.refresh()
  equal(await started(), 'abcdea')
})

test('a variable in quotes is refused with advice, but another text with a dollar is not', () => {
  const variables = new Variables(
    [{ name: 'room', type: 'constant', values: ['hall'] }],
    new Map(),
    { last: '1h' },
    () => undefined,
  )
  const outcomeOf = (query: string) => JSON.stringify(variables.request({ query, language: 'influxql' }))

  match(outcomeOf("a = '$room'"), /Write \$room without quotes/)
  match(outcomeOf("a = $room AND b = '$usd'"), /ready/)
})
