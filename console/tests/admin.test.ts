import { deepEqual, doesNotMatch, equal, match, ok } from 'node:assert/strict'
import { test } from 'node:test'
import { describeDuration, durationLiteral, parseDuration, sumDuration } from '../src/admin/durations'
import { addSample, averageRates, type CounterSample, formatRate } from '../src/admin/rates'
import { bucketLabel } from '../src/names'
import { planDatabase, planPolicyChange } from '../src/admin/schema-plans'
import { planPassword, planPrivileges, planUser, planUserDrop, type User } from '../src/admin/user-plans'
import { randomSource } from './random.mjs'

const HOUR = 3_600_000
const DAY = 24 * HOUR

test('a rate covers only one process, whenever the node restarts', () => {
  const { pick } = randomSource()
  let samples: CounterSample[] = []
  let [seconds, uptime, rate] = [0, 1000, 5]
  for (let step = 0; step < 5000; step++) {
    const gap = pick([2, 2, 2, 2, 2.3, 7, 45, 300])
    // A restart is invisible only if the process was a few seconds old and its counters have caught up.
    const isRestarted = uptime > 5 && pick([true, false, false, false, false, false])
    seconds += gap
    uptime = isRestarted ? gap * pick([0.1, 0.5, 1]) : uptime + gap
    if (isRestarted) rate = pick([0, 0.01, 5, 1e6])
    const sample = { seconds, uptimeSeconds: Math.floor(uptime), points: rate * uptime, queries: 2 * rate * uptime }
    samples = addSample(samples, sample)
    const rates = averageRates(samples)
    equal(rates === undefined, step === 0 || isRestarted || gap > 60)
    if (!rates) continue
    ok(Math.abs(rates.pointsPerSecond - rate) <= rate / 1e6, `${rates.pointsPerSecond} instead of ${rate}`)
    ok(Math.abs(rates.queriesPerSecond - 2 * rate) <= rate / 1e6)
    ok(rates.windowSeconds <= 60)
  }
})

test('a small rate is not shown as zero', () => {
  deepEqual([0, 1 / 60, 2.345, 12_345.6].map(formatRate), ['0', '0.017', '2.3', '12,346'])
})

test('durations are read and shown exactly', () => {
  deepEqual(['1w 2d', ' 90m ', 'inf'].map(parseDuration), [{ ms: 9 * DAY }, { ms: 1.5 * HOUR }, { ms: 0 }])
  for (const text of ['', '30', '0d', '6m', '1mo', '1y', '1.5d', '-1d', '5000000ms', '1d; DROP', '999999w']) {
    ok('problem' in parseDuration(text), text)
  }
  equal(sumDuration('720h0m0.5s'), 30 * DAY + 500)
  equal(durationLiteral(60 * HOUR), '2d12h')
  equal(describeDuration(36 * HOUR), '1 day 12 hours')
})

test('a policy change warns exactly when it shortens the duration', () => {
  const ascending = ['1h', '36h', '2d', '30d', '52w', 'INF']
  for (const [from, before] of ascending.entries()) {
    for (const [to, duration] of ascending.entries()) {
      const policy = { name: 'p', durationMs: sumDuration(before), shardDurationMs: HOUR, isDefault: false }
      const plan = planPolicyChange('db', policy, { name: 'p', duration, isDefault: false })
      if ('problem' in plan) equal(to, from)
      else equal(/deletes/.test(String(plan.warnings)), to < from, `${before} to ${duration}`)
    }
  }
})

test('unusable names are refused', () => {
  for (const name of ['', ' ', '..', 'a/b', 'a\\b', 'a\tb'])
    ok('problem' in planDatabase(name, 'INF', async () => {}), name)
  ok('problem' in planUser('a:b', { password: 'x', repeated: 'x' }, false))
})

test('the shown statement has no password', () => {
  const input = { password: "se'cret", repeated: "se'cret" }
  for (const plan of [planUser('ann', input, true), planPassword('ann', input)]) {
    ok('statement' in plan)
    match(plan.statement, /'se\\'cret'/)
    doesNotMatch(plan.redacted ?? plan.statement, /cret/)
  }
  ok('problem' in planPassword('ann', { ...input, repeated: 'other' }))
})

test('the last admin stays while authentication is on', () => {
  const [ann, bob] = ['ann', 'bob'].map((name): User => ({ name, isAdmin: true, privileges: new Map() })) as [
    User,
    User,
  ]
  const demotion = { isAdmin: false, privileges: new Map() }
  for (const [context, isRefused] of [
    [{ users: [ann, { ...bob, isAdmin: false }], self: 'ann' }, true],
    [{ users: [ann, bob], self: 'ann' }, false],
    [{ users: [ann], self: null }, false],
  ] satisfies [{ users: User[]; self: string | null }, boolean][]) {
    equal('problem' in planUserDrop('ann', context), isRefused)
    equal('problem' in planPrivileges(ann, demotion, context), isRefused)
  }
})

test('a name may not start or end with a space', () => {
  for (const name of [' a', 'a ', 'a\u00a0']) {
    ok('problem' in planDatabase(name, 'INF', async () => {}))
    ok('problem' in planUser(name, { password: 'x', repeated: 'x' }, false))
  }
})

test('a bucket is called by its database alone only if it is the default policy or the only one', () => {
  const all = ['farm/autogen', 'home', 'home/year', 'shed/autogen', 'shed/year']

  deepEqual(
    all.map((bucket) => bucketLabel(bucket, all)),
    ['farm', 'home', 'home (retention policy year)', 'shed (retention policy autogen)', 'shed (retention policy year)'],
  )
})
