import { deepEqual, equal, match } from 'node:assert/strict'
import { test } from 'node:test'
import { unfinishedPoint } from '../src/chart/plot'
import { suggestedGeometry } from '../src/chart/suggestion'
import { type Range, timeBuckets, withRange } from '../src/influxql/range'
import type { Language } from '../src/language'
import { withResultDays } from '../src/result/days'
import { Table } from '../src/result/table'
import { periodBounds } from '../src/time/calendar'
import { DAY_MS } from '../src/time/zone'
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
    ['sql', 'SELECT toYYYYMM(time) m, sum(v) WHERE $time GROUP BY m', '2026-03-01T00:00Z'],
    ['sql', "SELECT sum(v) s WHERE $time GROUP BY toDate(time, 'CET') ORDER BY s LIMIT 1", '2026-03-23T23:00Z'],
    ['flux', `option location = timezone.fixed(offset: 8h)\n${flux}`, '2026-02-28T16:00Z'],
    ['flux', `option location = timezone.location(name: "Europe/Berlin")\n${flux}`, '2026-02-28T23:00Z'],
  ]

  for (const [language, text, start] of cases) {
    const expected = language === 'flux' ? new Date(start).toISOString() : String(Date.parse(start))
    match(withRange(text, { last: '7d' }, language), new RegExp(expected), text)
  }
})

test('fixed times grow to whole days at both ends', () => {
  match(withRange('$time GROUP BY time(1d)', { from: 5, to: DAY_MS + 5 }), /^time >= 0ms AND time < 172800000ms/)
  match(withRange('$time GROUP BY time(1d)', { from: 0, to: DAY_MS }), /^time >= 0ms AND time < 86400000ms/)
})

test('fixed times do not grow for time buckets that are longer than a day or than the range', () => {
  match(withRange('$time GROUP BY time(1d)', { from: 5, to: 9 }), /^time >= 5ms AND time < 9ms/)
  match(withRange('$time GROUP BY time(1w)', { from: 5, to: 10 * DAY_MS }), /^time >= 5ms AND time < 864000000ms/)
})

test('a period of the calendar does not grow', (context) => {
  context.mock.method(Date, 'now', () => NOW)

  for (const period of ['yesterday', 'last-month'] as const) {
    const range = { period, timeZone: 'UTC' }
    for (const text of ['$time GROUP BY time(30d)', '$time GROUP BY time(1w)']) {
      equal(withRange(text, range), text.replace('$time', withRange('$time', range)))
    }
  }
})

test('shorter time buckets and other statements keep their exact start', () => {
  match(withRange('$time GROUP BY time(1h)', { from: 5, to: 9 }), /^time >= 5ms AND time < 9ms/)
  match(withRange('$time GROUP BY time(1h); $time GROUP BY time(1d)', { last: '7d' }), /^time >= now\(\) - 7d.*\dms/)
  match(withRange('SELECT a WHERE $time AND toDate(time) > b GROUP BY a', { last: '7d' }, 'sql'), /now\(\) - INTERVAL/)
})

test('a day is still running only in a range that reaches the present', () => {
  const daily = 'GROUP BY time(1d)'
  equal(timeBuckets(daily, { last: '7d' }, 'influxql', NOW)?.runningSince, Date.parse('2026-03-31'))
  equal(timeBuckets(daily, { period: 'last-month', timeZone: 'UTC' }, 'influxql', NOW)?.runningSince, undefined)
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
      buckets: timeBuckets(text, { period: 'this-week', timeZone: 'UTC' }, language, NOW),
    })

  deepEqual([marked('GROUP BY time(1d)', 'influxql'), marked('aggregateWindow(every: 1d, fn: sum)', 'flux')], [1, 2])
})

test('a total of days keeps its exact range, but the days of a statement’s own rows are whole', (context) => {
  context.mock.method(Date, 'now', () => NOW)
  const daily = '(SELECT sum(v) AS x FROM m WHERE $time GROUP BY time(1d))'
  const flux = 'range(start: v.timeRangeStart) |> '
  const cases: [Language, string, boolean][] = [
    ['influxql', `SELECT sum(x) FROM ${daily}`, false],
    ['influxql', `SELECT (x * 2) FROM ${daily}`, true],
    ['influxql', `SELECT x / 1000 AS kwh INTO daily FROM ${daily}`, true],
    ['influxql', `SELECT round(x) INTO daily FROM ${daily}`, true],
    ['influxql', `SELECT round(sum(x)) FROM ${daily}`, false],
    ['influxql', `SELECT round(y) FROM (SELECT sum(x) AS y FROM ${daily})`, false],
    ['influxql', `SELECT max(x) FROM ${daily} GROUP BY time(1d)`, true],
    ['sql', 'SELECT sum(v), max(toDate(time)) FROM m WHERE $time GROUP BY e', false],
    ['sql', 'SELECT sum(x) FROM (SELECT sum(v) AS x FROM m WHERE $time GROUP BY toDate(time))', false],
    ['flux', `union(tables: [${flux}aggregateWindow(every: 1d, fn: sum), other])`, true],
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

function tableOf(language: Language, times: string[]): Table {
  const table = new Table(language)
  table.add({ columns: ['time', 'v'], values: times.map((time) => [time, 1]) })
  return table
}

/** The bounds with which a statement runs again after a result with these times, or `undefined` if it need not. */
function revisedBounds(language: Language, text: string, range: Range, times: string[]): string | undefined {
  const judged = withResultDays(text, language, range, [tableOf(language, times)], NOW)

  const bounds = withRange(text, judged.range, language).match(/\d{13}/g) ?? []
  return judged.isPartial ? bounds.map((ms) => new Date(Number(ms)).toISOString().slice(5, 13)).join(' to ') : undefined
}

const midnights = (...days: string[]): string[] => days.map((day) => `2026-${day}T00:00:00Z`)
const SQL_DAYS = 'SELECT * FROM (SELECT any_function(time) AS t FROM m WHERE $time GROUP BY t)'

test('a result whose first day, week or month begins before the range is read again from that start', (context) => {
  context.mock.method(Date, 'now', () => NOW)
  const inBerlin = SQL_DAYS.replace('(time)', "(time, 'Europe/Berlin')")
  const subquery = "SELECT top(x, 3) FROM (SELECT sum(v) AS x FROM m WHERE $time GROUP BY time(1d) tz('Asia/Tokyo'))"
  const cases: [Language, string, string[], string][] = [
    ['sql', SQL_DAYS, midnights('03-25', '03-24', '03-26'), '03-24T00'],
    ['sql', SQL_DAYS, midnights('03-24', '03-27'), '03-24T00'],
    ['sql', SQL_DAYS, midnights('03-19', '03-26'), '03-19T00'],
    ['sql', SQL_DAYS, midnights('03-01'), '03-01T00'],
    ['sql', inBerlin, ['2026-03-24', '2026-03-30'], '03-23T23'],
    ['sql', inBerlin, ['2026-03-23T23:00:00Z', '2026-03-29T22:00:00Z'], '03-23T23'],
    ['influxql', subquery, ['2026-03-24T00:00:00+09:00'], '03-23T15'],
  ]

  for (const [language, text, times, start] of cases) {
    equal(revisedBounds(language, text, { last: '7d' }, times), start, times.join())
  }
})

test('a fixed range that has cut the first day of a result is read again until the end of its last day', () => {
  const range = { from: Date.parse('2026-03-02T18:00Z'), to: Date.parse('2026-03-04T12:00Z') }
  equal(revisedBounds('sql', SQL_DAYS, range, midnights('03-02', '03-03', '03-04')), '03-02T00 to 03-05T00')
})

test('a result is not read again for a range that would stay the same', () => {
  const evening = { from: Date.parse('2026-03-02T18:00Z'), to: Date.parse('2026-03-02T20:00Z') }
  equal(revisedBounds('sql', SQL_DAYS, evening, midnights('03-02')), undefined)
})

test('midnights that are not before the start of a range do not make it grow', () => {
  const from = Date.parse('2026-03-02')

  equal(revisedBounds('sql', SQL_DAYS, { from, to: from + 3_600_000 }, midnights('03-02')), undefined)
  equal(revisedBounds('sql', SQL_DAYS, { from, to: from + 1.5 * DAY_MS }, midnights('03-02', '03-03')), undefined)
})

test('a single row at midnight is no day, and the partial day of one statement does not make another grow', () => {
  const range = { from: Date.parse('2026-03-02T18:00Z'), to: Date.parse('2026-03-04T12:00Z') }
  const tables = [midnights('03-03'), midnights('03-03', '03-04'), midnights('03-02', '03-03')].map((times) =>
    tableOf('sql', times),
  )
  const areDays = (count: number): boolean[] | undefined =>
    withResultDays(`${SQL_DAYS};`.repeat(count), 'sql', range, tables, NOW)
      .range.resultDivisions?.slice(0, count)
      .map(Boolean)

  deepEqual(areDays(2), [false, true])
  deepEqual(areDays(3), [false, false, true])
})

test('a result of totals, short time buckets, shifted times, named days or plain points is not read again', () => {
  const total = 'SELECT sum(x) FROM (SELECT sum(v) AS x FROM m WHERE $time GROUP BY time(1d))'
  const cases: [Language, string, string[]][] = [
    ['influxql', total, ['1970-01-01T00:00:00Z']],
    ['sql', SQL_DAYS, ['2026-03-24T06:00:00Z', '2026-03-24T12:00:00Z']],
    ['sql', SQL_DAYS, ['2026-03-24T06:00:00Z']],
    ['sql', SQL_DAYS, midnights('02-24', '02-25')],
    ['sql', SQL_DAYS, midnights('03-25', '03-31')],
    ['sql', 'SELECT toDate(time) AS t FROM m WHERE $time GROUP BY t', midnights('03-24', '03-25')],
    ['sql', 'SELECT toDate(time), v FROM m WHERE $time', midnights('03-24', '03-25')],
  ]

  for (const [language, text, times] of cases) {
    equal(revisedBounds(language, text, { last: '7d' }, times), undefined, times.join())
  }
})

test('windows that are timed like the builder’s have the interval of InfluxQL', () => {
  const script = 'aggregateWindow(every: v.windowPeriod, fn: sum, timeSrc: "_start")'

  for (const last of ['5m', '1h', '24h', '7d', '365d']) {
    equal(withRange(script, { last }, 'flux'), script.replace('v.windowPeriod', withRange('$interval', { last })))
  }
})
