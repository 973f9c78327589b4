import { deepEqual, equal, match } from 'node:assert/strict'
import { test } from 'node:test'
import { unfinishedPoint } from '../src/chart/plot'
import { suggestedGeometry } from '../src/chart/suggestion'
import { runningSince, withRange } from '../src/influxql/range'
import type { Language } from '../src/language'
import { periodBounds } from '../src/time/calendar'
import { randomSource } from './random.mjs'

const NOW = Date.parse('2026-03-31T10:00:00Z')

test('today in any zone is exactly the time during which the calendar shows one date', () => {
  const { below, pick } = randomSource()
  const zones = ['UTC', 'Europe/Berlin', 'America/Santiago', 'America/Havana', 'Asia/Kathmandu', 'Australia/Lord_Howe']
  const formats = zones.map((timeZone) => new Intl.DateTimeFormat('en', { timeZone }))

  for (let day = 0; day < 3650; day++) {
    const format = pick(formats)
    const now = Date.UTC(2018, 0, day) + below(86_400_000)
    const { from, to } = periodBounds('today', format.resolvedOptions().timeZone, now)
    const isToday = [from - 1, from, to - 1, to].map((time) => format.format(time) === format.format(now))
    deepEqual(isToday, [false, true, true, false], `${now} in ${format.resolvedOptions().timeZone}`)
  }
})

test('weeks, months and years around a change of the clocks end at local midnight', () => {
  const ends = (['this-week', 'this-month', 'last-month', 'this-year'] as const).map((period) =>
    Object.values(periodBounds(period, 'Europe/Berlin', NOW)).map((time) => new Date(time).toISOString().slice(0, 13)),
  )
  deepEqual(ends, [
    ['2026-03-29T22', '2026-04-05T22'],
    ['2026-02-28T23', '2026-03-31T22'],
    ['2026-01-31T23', '2026-02-28T23'],
    ['2025-12-31T23', '2026-12-31T23'],
  ])
})

test('a range until now begins with the first whole period of its statement', (context) => {
  context.mock.method(Date, 'now', () => NOW)
  const flux = 'range(start: v.timeRangeStart) |> aggregateWindow(every: 1mo, fn: sum)'
  const cases: [Language, string, string][] = [
    ['influxql', '$time GROUP BY time(1d)', '2026-03-24T00:00Z'],
    ['influxql', "$time GROUP BY time(24h) tz('Europe/Berlin')", '2026-03-23T23:00Z'],
    ['influxql', '$time GROUP BY time(1w)', '2026-03-19T00:00Z'],
    ['influxql', '$time GROUP BY time(1w, -3d)', '2026-03-23T00:00Z'],
    [
      'sql',
      "SELECT toStartOfInterval(time, INTERVAL 1 WEEK, 'Asia/Tokyo') WHERE $time GROUP BY 1",
      '2026-03-22T15:00Z',
    ],
    ['sql', "SELECT date_trunc('month', time) WHERE $time GROUP BY 1", '2026-03-01T00:00Z'],
    ['sql', 'SELECT toStartOfInterval(time, INTERVAL 24 hour) WHERE $time GROUP BY 1', '2026-03-24T00:00Z'],
    ['flux', `option location = timezone.fixed(offset: 8h)\n${flux}`, '2026-02-28T16:00Z'],
    ['flux', `option location = timezone.location(name: "Europe/Berlin")\n${flux}`, '2026-02-28T23:00Z'],
  ]

  for (const [language, text, start] of cases) {
    const expected = language === 'flux' ? new Date(start).toISOString() : String(Date.parse(start))
    match(withRange(text, { last: '7d' }, language), new RegExp(expected), text)
  }
})

test('fixed times, shorter time buckets and other statements keep their exact start', () => {
  match(withRange('$time GROUP BY time(1d)', { from: 5, to: 9 }), /^time >= 5ms AND time < 9ms/)
  match(withRange('$time GROUP BY time(1h); $time GROUP BY time(1d)', { last: '7d' }), /^time >= now\(\) - 7d.*\dms/)
  match(withRange('SELECT a WHERE $time AND toDate(time) > b GROUP BY a', { last: '7d' }, 'sql'), /now\(\) - INTERVAL/)
})

test('a day is still running only in a range that reaches the present', () => {
  const daily = 'GROUP BY time(1d)'
  equal(runningSince(daily, { last: '7d' }, 'influxql', NOW), Date.parse('2026-03-31'))
  equal(runningSince(daily, { period: 'last-month', timeZone: 'UTC' }, 'influxql', NOW), undefined)
})

test('totals are suggested as bars only by days or longer', () => {
  const texts = ['increase(a) GROUP BY time(1d)', 'increase(a) GROUP BY time(1h)', 'mean(a) GROUP BY time(1d)']
  deepEqual(
    texts.map((text) => suggestedGeometry(text, 'influxql')),
    ['bar', 'step', 'line'],
  )
})

test('the running day is marked although empty days follow it, also if a day has the time of its end', () => {
  const times = Float64Array.from(['03-30', '03-31', '04-01', '04-02'], (day) => Date.parse(`2026-${day}`))
  const marked = (text: string, language: Language) =>
    unfinishedPoint({
      times,
      runningSince: runningSince(text, { period: 'this-week', timeZone: 'UTC' }, language, NOW),
    })

  deepEqual([marked('GROUP BY time(1d)', 'influxql'), marked('aggregateWindow(every: 1d, fn: sum)', 'flux')], [1, 2])
})

test('a total of days keeps its exact range, but days that are only converted are whole', (context) => {
  context.mock.method(Date, 'now', () => NOW)
  const daily = '(SELECT sum(v) AS x FROM m WHERE $time GROUP BY time(1d))'
  const flux = 'range(start: v.timeRangeStart) |> '
  const cases: [Language, string, boolean][] = [
    ['influxql', `SELECT sum(x) FROM ${daily}`, false],
    ['influxql', `SELECT (x * 2) FROM ${daily}`, true],
    ['influxql', `SELECT max(x) FROM ${daily} GROUP BY time(1d)`, true],
    ['sql', 'SELECT sum(v), max(toDate(time)) FROM m WHERE $time GROUP BY e', false],
    ['sql', 'SELECT sum(x) FROM (SELECT sum(v) AS x FROM m WHERE $time GROUP BY toDate(time))', false],
    ['flux', `${flux}aggregateWindow(every: 1d, fn: sum) |> sum()`, false],
    ['flux', `${flux}aggregateWindow(every: 1d, fn: (tables=<-, column) => tables |> integral())`, true],
    ['flux', `${flux}window(every: 1d) |> sum()`, true],
  ]

  for (const [language, text, isWhole] of cases) {
    const midnight = language === 'flux' ? '2026-03-24T00:00' : String(Date.parse('2026-03-24'))
    equal(withRange(text, { last: '7d' }, language).includes(midnight), isWhole, text)
  }
})

test('a period of the calendar has the zone of the statement’s days, and can end now', (context) => {
  context.mock.method(Date, 'now', () => NOW)
  const daily = "$time GROUP BY time(1d) tz('Europe/Berlin')"
  const [yesterday, today] = ['2026-03-29T22:00Z', '2026-03-30T22:00Z'].map(Date.parse)

  match(
    withRange(daily, { period: 'yesterday', timeZone: 'UTC', endsNow: true }),
    new RegExp(`^time >= ${yesterday}ms AND time < ${today}ms`),
  )
  match(
    withRange(daily, { period: 'today', timeZone: 'UTC', endsNow: true }),
    new RegExp(`^time >= ${today}ms AND time <= now`),
  )
})
