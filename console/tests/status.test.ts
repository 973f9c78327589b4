import { deepEqual, equal, match, ok } from 'node:assert/strict'
import { test } from 'node:test'
import { identifier } from '../src/influxql/quote'
import type { Runs } from '../src/server/continuous'
import {
  backfillStatus,
  definition,
  lastRunStatus,
  nextRunStatus,
  stateStatus,
  targetDatabase,
} from '../src/server/continuous-status'
import { expiryStatus, type PolicyRow, rowStatus, sizeStatus } from '../src/server/storage-status'
import { lossStatus, streamStatus } from '../src/server/stream-status'
import type { Stream } from '../src/server/streams'
import { stateStatus as taskStatus } from '../src/server/task-status'
import type { Task } from '../src/server/tasks'
import type { Status } from '../src/status'

const NOW = Date.parse('2026-01-01T12:00:00Z')
const allText = ({ text, details = [] }: Status): string => [text, ...details].filter(Boolean).join('\n')

test('a backfill looks successful only if it finished and wrote points', () => {
  for (const state of ['waiting', 'running', 'finished', 'incomplete', 'failed', 'cancelled', 'new state']) {
    for (const points of [0, 7]) {
      // The node reports a finished backfill with an error as incomplete.
      for (const error of state === 'finished' ? [null] : [null, 'field type conflict']) {
        const percent = ['finished', 'incomplete'].includes(state) ? 100 : 40
        const status = backfillStatus({ state, from: null, to: null, percent, points_written: points, error })
        const [text, isSuccess] = [allText(status), state === 'finished' && points > 0]
        equal(status.tone === 'good', isSuccess, text)
        equal(text.includes('finished'), isSuccess, text)
        ok(!text.includes('100 %'), text)
        if (error) ok(text.includes(error) && status.tone, text)
      }
    }
  }
})

const SCHEDULED: Runs = {
  state: 'waiting',
  last_run: '2026-01-01T11:00:00Z',
  next_run: '2026-01-01T13:00:00Z',
  points_written: 12,
  duration_seconds: 0.5,
  failures: 0,
}

test('a failing continuous query does not show the figures of its last success', () => {
  equal(allText(lastRunStatus(SCHEDULED, NOW)), '60 min ago\n12 points in 500 ms')
  for (const state of ['failing', 'running'] as const) {
    const runs = { ...SCHEDULED, state, failures: 3, last_error: 'retention policy not found' }
    equal(allText(stateStatus(runs, NOW)), 'failing\nretention policy not found')
    equal(allText(lastRunStatus(runs, NOW)), 'failed\n3 times in a row')
  }
})

test('a run whose points were rejected does not look successful', () => {
  const runs = { ...SCHEDULED, last_error: 'partial write: field type conflict' }
  equal(allText(stateStatus(runs, NOW)), 'failing\npartial write: field type conflict')
  equal(allText(lastRunStatus(runs, NOW)), 'incomplete')
})

test('a new continuous query has a last run once it has written points', () => {
  const runs = { ...SCHEDULED, created: '2026-01-01T11:30:00.000000789Z' }
  equal(allText(lastRunStatus(runs, NOW)), '30 min ago\n12 points in 500 ms')
  equal(lastRunStatus({ ...runs, points_written: undefined }, NOW).text, 'none due since its creation')
  equal(lastRunStatus({ ...runs, last_run: null }, NOW).text, 'not yet')
  equal(lastRunStatus({ ...SCHEDULED, created: '2026-01-01T10:59:00Z' }, NOW).text, '60 min ago')
})

test('the definition of a continuous query leaves out only its name and database', () => {
  const select = 'SELECT max(v) INTO d.rp.o FROM d.rp.m GROUP BY time(1h)'
  for (const name of ['q', identifier('" ON d BEGIN \\')]) {
    const shown = (rest: string): string =>
      definition({ database: 'd', name, text: `CREATE CONTINUOUS QUERY ${name} ON ${name} ${rest}` })
    equal(shown(`BEGIN ${select} END`), select)
    equal(shown(`RESAMPLE FOR 2h BEGIN ${select} END`), `RESAMPLE FOR 2h BEGIN ${select} END`)
  }
})

test('a continuous query that does not run is not shown as scheduled', () => {
  equal(stateStatus(SCHEDULED, NOW).text, 'scheduled')
  equal(stateStatus({ ...SCHEDULED, next_run: '2026-01-01T11:59:50Z' }, NOW).text, 'scheduled')
  equal(stateStatus({ ...SCHEDULED, next_run: '2026-01-01T11:00:00Z' }, NOW).text, 'overdue')
  equal(stateStatus({ state: 'idle' }, NOW).text, 'never runs')
  const skipped = stateStatus({ ...SCHEDULED, left_out: { from: '2025-01-01T00:00Z', to: '2025-02-01T00:00Z' } }, NOW)
  equal(skipped.tone, 'doubtful')
  for (const status of [stateStatus, lastRunStatus, nextRunStatus]) equal(status(undefined, NOW).text, 'unknown')
})

test('a continuous query names its first outdated ranges, also while it fails', () => {
  const range = { from: '2025-01-01T00:00Z', to: '2025-02-01T00:00Z', measurement: 'gas', message: 'Do this.' }
  const outdated = [range, range, range, range, range]

  const { text, tone, details } = stateStatus({ ...SCHEDULED, outdated }, NOW)
  const failing = stateStatus({ ...SCHEDULED, outdated, last_error: 'broken' }, NOW)

  equal(`${text}, ${tone}`, 'outdated results, doubtful')
  const notes = (details ?? []).filter(Boolean).join('\n')
  equal(notes.match(/^The results for gas from .* may be outdated\. Do this\.$/gm)?.length, 3)
  equal(notes.endsWith('2 later ranges.'), true)
  equal(failing.details?.filter(Boolean).join('\n'), `broken\n${notes}`)
  equal(stateStatus({ ...SCHEDULED, outdated: [] }, NOW).text, 'scheduled')
})

test('the target database of a continuous query is found whatever its name', () => {
  for (const name of ['plain', 'INTO', 'a.b', 'a "b" \\ c', "it's", 'line\nbreak']) {
    const quoted = identifier(name)
    const text = `CREATE CONTINUOUS QUERY "INTO" ON d BEGIN SELECT max("x INTO y") INTO ${quoted}.rp.m FROM d.rp.m END`
    equal(targetDatabase({ database: 'd', name: 'INTO', text }), name)
  }
  equal(targetDatabase({ database: 'd', name: 'q', text: 'SELECT max(v) INTO other.rp.m FROM m' }), 'other')
})

const EMPTY_POLICY: PolicyRow = {
  database: 'd',
  policy: 'autogen',
  files: 0,
  bytes: 0,
  rows: 0,
  unflushed_rows: 0,
  unflushed_bytes: 0,
  debt_files: 0,
  expired_bytes: 0,
  expiring_bytes: 0,
  deleted_bytes: 0,
  largest: [],
}

test('unflushed rows count, and their policy does not look empty', () => {
  const cells = (row: PolicyRow): string[] => [rowStatus(row), sizeStatus(row), expiryStatus(row, NOW)].map(allText)
  const unflushed = { ...EMPTY_POLICY, unflushed_rows: 3, unflushed_bytes: 500 }
  deepEqual(cells(EMPTY_POLICY), ['0', 'empty', 'no points'])
  deepEqual(cells(unflushed), ['3\nall unflushed', 'not flushed yet\n500 B in memory', 'never'])
  const mixed = { ...unflushed, files: 1, rows: 10, bytes: 900 }
  deepEqual(cells(mixed), ['13\n3 unflushed', '900 B\n500 B in memory', 'never'])
})

test('expired data that is still on disk is reported', () => {
  const expiry = { database: 'd', policy: 'autogen', before: 0, at: NOW + 3 * 86_400_000 }
  for (const row of [{}, { expiry }, { expiry, expiring_bytes: 10 }]) {
    const status = expiryStatus({ ...EMPTY_POLICY, ...row, expired_bytes: 200 }, NOW)
    match(allText(status), /200 B expired, not removed yet/)
  }
})

test('a task is called scheduled only if it is active, on time, and its last run did not fail', () => {
  const task: Task = { id: '1', name: 'a', status: 'active', nextRunAt: '2026-01-01T13:00:00Z' }
  const state = (changes: Partial<Task>): string => allText(taskStatus({ ...task, ...changes }, NOW))
  equal(state({}), 'scheduled')
  equal(state({ status: 'inactive' }), 'inactive')
  equal(state({ nextRunAt: '2026-01-01T11:00:00Z' }), 'overdue')
  equal(state({ lastRunStatus: 'failed', lastRunError: 'no bucket' }), 'failing\nno bucket')
})

test('a stream is good only while it is answered and keeps up, and shows what it has lost', () => {
  const idle = {
    remainingBytesToBeSynced: 0,
    lagSeconds: 0,
    refusedPoints: 0,
    expiredPoints: 0,
    latestResponseCode: 204,
  }
  const stream = (changes: Partial<Stream>) => ({ ...idle, ...changes }) as Stream
  equal(streamStatus(stream({})).text, 'up to date')
  equal(streamStatus(stream({ latestResponseCode: undefined })).tone, 'faint')
  equal(streamStatus(stream({ remainingBytesToBeSynced: 5, lagSeconds: 90 })).tone, 'doubtful')
  equal(streamStatus(stream({ latestErrorMessage: 'refused' })).tone, 'bad')
  equal(lossStatus(stream({ refusedPoints: 1, expiredPoints: 2 })).text, '3 points')
})

test('a continuous query that runs shows the warning of the node', () => {
  const status = stateStatus({ state: 'waiting', warning: 'the source is too short' }, NOW)
  equal(allText(status), 'scheduled\nthe source is too short')
  equal(status.tone, 'doubtful')
})
