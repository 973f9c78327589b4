import { deepEqual, equal, throws } from 'node:assert/strict'
import { test } from 'node:test'
import { intervalOf, rangeOf, rangeText } from '../src/influxql/range'
import { editableTime, parseRange } from '../src/time/parse'
import { timeInZone, wallClock } from '../src/time/zone'
import { randomSource } from './random.mjs'

const ZONES = ['America/New_York', 'Asia/Kathmandu', 'Australia/Lord_Howe', 'Pacific/Apia', 'Europe/London', 'UTC']
const NOW = Date.UTC(2026, 0, 31, 12)

/** Random times, half of them within hours of New York's clock changes. */
function randomTimes(): number[] {
  const { below, pick } = randomSource()
  const changes = [Date.UTC(2021, 2, 14, 7), Date.UTC(2021, 10, 7, 6)]
  return Array.from({ length: 400 }, (_, index) =>
    index % 2 ? pick(changes) + (below(240) - 120) * 60_000 : Date.UTC(1975, 0) + below(2e9) * 1000 + below(1000),
  )
}

test('local times agree with Intl, and typing them back gives the same instant', () => {
  for (const timeZone of ZONES) {
    process.env.TZ = timeZone
    const oracle = new Intl.DateTimeFormat('sv-SE', { timeZone, dateStyle: 'short', timeStyle: 'medium' })
    for (const time of randomTimes()) {
      equal(wallClock(time, 'local').slice(0, 19), oracle.format(time))
      equal(Date.parse(timeInZone(new Date(time).toISOString(), 'local')), time)
      const range = parseRange(editableTime(time, 'local'), editableTime(time + 1, 'utc').concat('Z'), 'local', NOW)
      deepEqual(range, { from: time, to: time + 1 })
      deepEqual(rangeOf(rangeText(range)), range)
    }
  }
})

test('a time in the table keeps its nanoseconds, and other texts stay as they are', () => {
  process.env.TZ = 'Asia/Kathmandu'
  equal(timeInZone('2026-01-31T20:00:00.123456789Z', 'local'), '2026-02-01T01:45:00.123456789+05:45')
  for (const text of ['2026-01-31', '2026-01-31T20:00:00+01:00', '2026-13-01T00:00:00Z', 'text'])
    equal(timeInZone(text, 'local'), text)
})

test('a typed range may be relative, or lie before 1970', () => {
  deepEqual(parseRange(' now() - 3h ', 'now', 'utc', NOW), { last: '3h' })
  deepEqual(parseRange('now-2d', 'now+1h', 'utc', NOW), { from: NOW - 172_800_000, to: NOW + 3_600_000 })
  deepEqual(parseRange('1969-12-31', '1970-01-01 1:00 +02:00', 'utc', NOW), { from: -86_400_000, to: -3_600_000 })
  deepEqual(rangeOf('-2--1'), { from: -2, to: -1 })
  equal(intervalOf({ from: 0, to: 1000 }), '5ms')
})

test('a typed range that cannot take effect is rejected with its cause', () => {
  process.env.TZ = 'America/New_York'
  for (const [from, cause] of [
    ['yesterday', /is not a time/],
    ['2021-01-01 00:00:00.0001', /is not a time/],
    ['2021-02-30', /does not exist/],
    ['2021-01-01 25:00', /does not exist/],
    ['2021-03-14 02:30', /clocks skip it/],
    ['2021-01-01 00:00 +25:00', /offset/],
    ['1600-01-01', /outside the years/],
    ['now-99999999w', /outside the years/],
    ['2027-01-01', /before the end/],
  ] as const) {
    throws(() => parseRange(from, 'now', 'local', NOW), cause, from)
  }
  for (const text of ['2-1', '1-1', '1-99999999999999999']) equal(rangeOf(text), undefined)
})
