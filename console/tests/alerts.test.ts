import { deepEqual, equal, match, ok } from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import {
  type Definition,
  definitionProblem,
  fitToColumns,
  fitToFields,
  newDefinition,
  summaryOf,
} from '../src/alerts/definition'
import type { Filter } from '../src/alerts/filters'
import {
  groupBySubject,
  type LatestPoint,
  simultaneousTags,
  subjectMeetsCondition,
  suspiciousAge,
} from '../src/alerts/latest'
import { missingOrigin } from '../src/alerts/receivers'
import { alertScript, readAlertCall, readDefinition, testScript } from '../src/alerts/script'
import { chartParameters } from '../src/alerts/series-chart'
import { fluxRegex } from '../src/flux/syntax'
import { regexLiteral } from '../src/influxql/quote'
import { alertStatus, overallStatus } from '../src/server/alert-status'
import type { Alert } from '../src/server/alerts'
import type { TaskWithScript } from '../src/server/tasks'
import { randomSource } from './random.mjs'

const ODD = `a "b" \\ <i> \${x} // ] == "\n`
const WATCHED = { database: 'home', policy: '', measurement: 'air', field: 'temperature', filters: [] }
const HOT: Definition = {
  ...newDefinition(WATCHED),
  name: 'Too hot',
  value: '30',
  ignoredTags: [],
  receiver: undefined,
}
const SLACK = { kind: 'slack', secret: 'webhook', chat: '' } as const

test('every definition is read back from its script', () => {
  const filters = [
    { tag: ODD, isExclusion: false, values: [ODD, 'b'] },
    { tag: 'name', isExclusion: false, values: ['field'] },
  ]
  const changes: Partial<Definition>[] = [
    { name: '' },
    { ignoredTags: [ODD, 'result'], receiver: SLACK },
    { condition: 'below', value: '-0.5', atLeast: '1h30m', calm: '10m', forget: '1d', every: '10m', offset: '15m' },
    { condition: 'is not', valueType: 'boolean', value: 'false', receiver: SLACK },
    { condition: 'is', valueType: 'text', value: ODD, receiver: { kind: 'telegram', secret: ODD, chat: ODD } },
    { condition: 'is', valueType: 'text', value: '' },
    { condition: 'silent', value: '', atLeast: '5m', filters: filters.slice(0, 1) },
    { name: ODD, database: ODD.replaceAll('/', ''), policy: 'year', measurement: ODD, field: ODD, filters },
  ]
  for (const change of changes) deepEqual(readDefinition(alertScript({ ...HOT, ...change })), { ...HOT, ...change })
})

test('random filters are read back from their script', () => {
  const { below, pick } = randomSource()
  const pieces = ['a', '/', '\\\\', '\\d', '"', "'", ' or ', ' and ', ',', '(', ')', '//', `\${`, 'where:', '=>', 'é']
  const text = (): string => Array.from({ length: 1 + below(4) }, () => pick(pieces)).join('')
  for (let round = 0; round < 500; round++) {
    const filters = Array.from({ length: 1 + below(3) }, (_, index): Filter => {
      const choice = below(2)
        ? { pattern: text() }
        : { values: Array.from({ length: 1 + below(3) }, (_, at) => text() + at) }
      return { tag: text() + index, isExclusion: below(2) === 1, ...choice }
    })
    deepEqual(readDefinition(alertScript({ ...HOT, filters })), { ...HOT, filters })
  }
})

test("the scripts of the previous version's form open in the form, which writes them unchanged", () => {
  const scripts: string[] = JSON.parse(readFileSync('tests/earlier-alerts.json', 'utf8'))
  ok(scripts.length > 5)
  for (const script of scripts) {
    const definition = readDefinition(script)
    equal(definition && alertScript(definition), script)
  }
})

test("the manual's three alerts open in the form", () => {
  const pages = ['guide', 'reference'].map((folder) => readFileSync(`../docs/${folder}/alerts.md`, 'utf8'))
  const blocks = pages.join('').matchAll(/cat >\w+\.flux <<'END'\n(.*?)END/gs)
  const alerts = [...blocks].map(([, script = '']) => script).filter((script) => !script.includes('alert.test('))
  const definitions = alerts.map(readDefinition)
  deepEqual(
    definitions.map((definition) => definition && summaryOf(definition)),
    [
      'freezer temperature is above -12.0 for 10m · to ntfy',
      'freezer temperature is silent for 1h · to ntfy',
      'http_response result_code is not 0 for 3m · to Slack',
    ],
  )
})

test('a script with anything that the form would lose has no definition', () => {
  for (const [from, to] of [
    ['> 30', '>= 30'],
    ['> 30', '> 30 and r._value < 90'],
    ['> 30', '> limit'],
    ['> 30', '> 30 // agreed with Ann'],
    ['> 30', '> 30, state: "team"'],
    ['"air"', `"\${name}"`],
    ['"air"', '"a\\tir"'],
    ['10s', '-1m'],
    ['> 30', '> 30, ignoreTags: ["a", b]'],
    ['fn:', 'where: (r) => r["a"] != "x" or r["a"] != "y", fn:'],
    ['fn:', 'where: (r) => r["a"] =~ /x/ and r["a"] != "y", fn:'],
  ] as const) {
    equal(readDefinition(alertScript(HOT).replace(from, to)), undefined, to)
  }
})

test('the bucket of the state is found in any script that is an alert', () => {
  const call = (text: string): unknown => readAlertCall(`import a "hyperbytedb/alert"\n${text}`)
  deepEqual(call('a.when(fn: (r) => f(state: "x", send: 1))'), { stateBucket: 'alerts', hasReceiver: false })
  deepEqual(call(`a.silent(state: "t\\\${", send)`), { stateBucket: `t\${`, hasReceiver: true })
  deepEqual(call('a.when(state: "t" + x)'), { stateBucket: undefined, hasReceiver: false })
  deepEqual(call('f = a.when\nf(state: "t")'), { hasReceiver: true })
  deepEqual(call('a.when(bucket: "d/p", measurement: "m", field: "f")'), {
    stateBucket: 'alerts',
    hasReceiver: false,
    watched: { database: 'd', policy: 'p', measurement: 'm', field: 'f' },
  })
  equal(readAlertCall(testScript(SLACK)), undefined)
  equal(readAlertCall('// import "hyperbytedb/alert"\nalert.when()'), undefined)
})

test('values that make no working alert are named', () => {
  const problem = (change: Partial<Definition>): string => definitionProblem({ ...HOT, ...change }) ?? ''
  for (const value of ['', '1,5', '007', '30 or true']) match(problem({ value }), /Enter a value/)
  match(problem({ atLeast: '5' }), /For at least/)
  match(problem({ condition: 'silent' }), /longer than 0s/)
  match(problem({ every: '6m' }), /miss spikes/)
  equal(problem({ every: '1h', condition: 'silent', atLeast: '1h' }), '')
})

test('a field of another type gets a comparison that fits it', () => {
  const { condition, value } = fitToFields(HOT, [{ name: 'open', type: 'boolean' }], true)
  deepEqual([condition, value], ['is', 'true'])
  equal(fitToFields(HOT, [{ name: 'temperature', type: 'integer' }], false).value, '30')
  equal(fitToFields(HOT, [{ name: 'open', type: 'boolean' }], false), HOT)
})

test('a new alert begins with the result of a probe, or else with the field “value”', () => {
  const preset = (measurement: string, names: string[], field = ''): string => {
    const fields = names.map((name) => ({ name, type: 'float' }))
    return fitToFields(newDefinition({ ...WATCHED, measurement, field }), fields, true).field
  }
  equal(preset('%', ['friendly_name', 'value']), 'value')
  equal(preset('http_response', ['content_length', 'result_code']), 'result_code')
  equal(preset('net_response', ['response_time', 'result_code']), 'result_code')
  equal(preset('procstat_lookup', ['pid_count', 'result_code']), 'pid_count')
  equal(preset('http_response', ['response_time', 'result_code'], 'response_time'), 'response_time')
})

test('an origin is missing if the list lacks it, or is empty for a stored secret', () => {
  const allowed = ['https://ntfy.sh']
  equal(missingOrigin({ ...SLACK, newUrl: 'HTTPS://NTFY.sh:443/topic' }, allowed), undefined)
  equal(missingOrigin({ ...SLACK, newUrl: 'http://ntfy.sh/topic' }, allowed), 'http://ntfy.sh')
  equal(missingOrigin(SLACK, allowed), undefined)
  equal(missingOrigin(SLACK, []), 'https://hooks.slack.com')
})

test('a pattern that would not stay between its slashes is refused, and slashes in it are escaped', () => {
  const withPattern = (pattern: string): Definition => ({
    ...HOT,
    filters: [{ tag: 'path', isExclusion: false, pattern }],
  })
  match(definitionProblem(withPattern('*battery*')) ?? '', /needs no \*/)
  match(definitionProblem(withPattern('C:\\')) ?? '', /ends with a \\/)
  match(definitionProblem(withPattern('a\nb')) ?? '', /one line/)

  for (const [pattern, flux, influxql] of [
    ['^/mnt/', String.raw`/^\/mnt\//`, String.raw`/^\/mnt\//`],
    [String.raw`a\/b`, String.raw`/a\/b/`, String.raw`/a\/b/`],
    [String.raw`C:\\`, String.raw`/C:\\/`, String.raw`/C:\x5c/`],
    [String.raw`a\x2eb`, String.raw`/a\x{2e}b/`, String.raw`/a\x2eb/`],
  ] as const) {
    deepEqual([fluxRegex(pattern), regexLiteral(pattern)], [flux, influxql])
  }
})

test('a new alert ignores the whole row of state tags if its measurement has one of them, and a stored one none', () => {
  const preset = (measurement: string, tags: string[]): string[] | undefined =>
    fitToColumns(newDefinition({ ...WATCHED, measurement }), { fields: [], tags }, true).ignoredTags
  deepEqual(preset('http_response', ['result', 'server']), ['result', 'status_code'])
  deepEqual(preset('disk', ['host']), [])
  deepEqual(preset('internal_agent', ['go_version']), ['go_version', 'version'])
  deepEqual(preset('internal_write', ['version']), ['version'])
  deepEqual(preset('smart_device', ['power']), ['enabled', 'fail', 'power'])
  deepEqual(preset('smart_attribute', ['power']), ['enabled', 'fail', 'power'])
  deepEqual(preset('ntpq', ['state_prefix']), ['refid', 'state_prefix', 'stratum'])
  deepEqual(preset('ipmi_sensor', ['unit']), ['status_code', 'status_desc', 'unit'])
  deepEqual(preset('mongodb', ['node_type']), ['node_type'])
  deepEqual(preset('mongodb_db_stats', ['db_name', 'node_type']), ['node_type'])
  deepEqual(preset('internal_gostats', ['go_version']), ['go_version'])
  deepEqual(preset('air', ['result', 'a.b']), [])
  deepEqual(preset('redis_keyspace', ['replication_role']), ['replication_role', 'state'])
  deepEqual(preset('redis_sentinel_masters', ['state']), [])
  deepEqual(preset('docker_container_mem', ['com.docker.compose.config-hash', 'container_name']), [
    'com.docker.compose.config-hash',
  ])
  deepEqual(
    fitToColumns({ ...HOT, measurement: 'http_response' }, { fields: [], tags: ['result'] }, false).ignoredTags,
    [],
  )
})

test('the newest point of merged series counts, and at the same time the one that meets the condition', () => {
  const point = (server: string, result: string, time: number, value: number) => ({
    tags: { result, server },
    time,
    value,
  })
  const following = [point('a', 'timeout', 1, 35), point('a', 'success', 2, 0), point('b', 'timeout', 2, 35)]
  const firing = (groups: LatestPoint[][]): boolean[] => groups.map((group) => subjectMeetsCondition(HOT, group, 3))
  deepEqual(firing(groupBySubject(following, ['result'])), [false, true])
  deepEqual(simultaneousTags(groupBySubject(following, ['result'])), [])

  deepEqual(firing(groupBySubject(following, ['result', 'server'])), [true])
  deepEqual(simultaneousTags(groupBySubject(following, ['result', 'server'])), ['result', 'server'])
})

test('late points are suspected until the offset covers their age', () => {
  const latest = [20, 40].map((minutes) => ({ tags: {}, time: -minutes * 60_000, value: 1 }))
  const age = (change: Partial<Definition>): number | undefined => suspiciousAge({ ...HOT, ...change }, latest, 0)
  deepEqual([age({}), age({ offset: '20m' }), age({ calm: '20m' })], [1_200_000, undefined, undefined])
  deepEqual(
    [age({ condition: 'silent', atLeast: '10m' }), age({ condition: 'silent', atLeast: '1h' })],
    [1_200_000, undefined],
  )
})

test('the chart of a series has its tags, whatever their values hold, and begins before its last point', () => {
  const columns = { fields: [{ name: 'temperature', type: 'float' }], tags: ['floor', 'room', 'room name', 'state'] }
  const chart = (subject: string, value = '35'): Record<string, string> | undefined =>
    chartParameters(WATCHED, columns, { subject, since: 36_000_000, value })

  const { q, range } = chart('air temperature room=a b=c room name=C:\\ ') ?? {}
  match(q ?? '', /AND "room" = 'a b=c' AND "room name" = 'C:\\\\'\nGROUP BY "floor", "state"/)
  equal(range, '32400000-39600000')
  equal(chart('air temperature', 'last point at 1970-01-01T02:00:00Z')?.range, '3600000-39600000')
  deepEqual([chart('air temperature_max room=a'), chart('soil temperature room=a')], [undefined, undefined])
})

const NOW = Date.parse('2026-01-01T12:00:00Z')
const QUIET = { time: '2026-01-01T11:59:00Z', series: 3, firing: 0, undelivered: 0 }

function alertWith(task: Partial<TaskWithScript>, change: Partial<Alert> = {}): Alert {
  const working = { id: '1', name: 'a', flux: '', status: 'active', lastRunAt: '2026-01-01T11:59:10Z' } as const
  return { task: { ...working, ...task }, hasReceiver: true, snapshot: QUIET, ...change }
}

test('only an alert that is known to work looks fine', () => {
  const fine = alertWith({})
  deepEqual([alertStatus(fine, NOW).tone, overallStatus([fine], NOW).tone], ['good', 'good'])

  for (const [text, alert] of [
    ['paused', alertWith({ status: 'inactive' })],
    ['failing', alertWith({ lastRunStatus: 'failed' })],
    ['overdue', alertWith({ nextRunAt: '2026-01-01T11:50:00Z' })],
    ['unknown', alertWith({ updatedAt: '2026-01-01T11:59:30Z' })],
    ['unknown', alertWith({ lastRunStatus: 'canceled' })],
    ['unknown', alertWith({ latestCompleted: QUIET.time }, { snapshot: { ...QUIET, time: '2026-01-01T11:00:00Z' } })],
    ['unknown', alertWith({}, { snapshot: undefined })],
    ['unknown', alertWith({}, { stateError: 'forbidden' })],
    ['needs attention', alertWith({ lastRunWarning: 'not allowed' })],
    ['not delivered', alertWith({}, { snapshot: { ...QUIET, undelivered: 1 } })],
    ['no series', alertWith({}, { snapshot: { ...QUIET, series: 0 } })],
  ] as const) {
    const status = alertStatus(alert, NOW)
    deepEqual([status.text, status.tone === 'good'], [text, false])
    deepEqual(overallStatus([fine, alert], NOW), {
      text: `1 of 2 alerts ${text === 'unknown' ? text : 'in trouble'}`,
      tone: 'doubtful',
      details: [`${text}: 1`],
    })
  }
})

test('the state of a new alert may be one offset older than its schedule, but no more', () => {
  const task = { offset: '15m', latestCompleted: '2026-01-01T11:59:00Z' }
  const statusAt = (time: string): string => alertStatus(alertWith(task, { snapshot: { ...QUIET, time } }), NOW).text
  equal(statusAt('2026-01-01T11:44:00Z'), 'OK')
  equal(statusAt('2026-01-01T11:40:00Z'), 'unknown')
})

test('the overview counts the alerts that fire, but not the last state of a paused one', () => {
  const firing = { snapshot: { ...QUIET, firing: 2 } }
  const alerts = [alertWith({}, firing), alertWith({ status: 'inactive' }, firing), alertWith({})]
  deepEqual(overallStatus(alerts, NOW), {
    text: '1 firing',
    tone: 'bad',
    details: ['of 3 alerts, for 2 series', 'paused: 1'],
  })
})
