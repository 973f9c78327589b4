import { deepEqual, equal, match } from 'node:assert/strict'
import { test } from 'node:test'
import { parseAdvice } from '../src/import/advice'
import { chartParameters, summarize } from '../src/import/outcome'
import { measurementName, utcTime } from '../src/import/point'
import { importParameters, NO_SETTINGS, type Settings, withOption, withRole, withRoles } from '../src/import/settings'
import type { Report, Role, Table } from '../src/server/import'
import { randomSource } from './random.mjs'

function table(roles: Record<string, Role>, row: string[] = []): Table {
  return {
    columns: Object.entries(roles).map(([name, role]) => ({ name, role, type: null })),
    rows: [row],
    delimiter: ',',
    has_header: true,
    has_other_tables: false,
    measurement: 'm',
    timezone: 'UTC',
    lacks_zone: false,
    sheets: [],
    undecided: [],
    suggested: {},
  }
}

const fixes = (message: string): Settings[] => parseAdvice(message).flatMap(({ apply }) => apply?.(NO_SETTINGS) ?? [])

test('a new time column replaces the old one', () => {
  const detected = table({ time: 'time', at: 'field', v: 'field' })
  deepEqual(importParameters(detected, withRole(NO_SETTINGS, detected, 'at', 'time')), { time: 'at', ignore: 'time' })
})

test('the parts of a time are joined in reading order, wherever their columns are', () => {
  const { below, pick } = randomSource()
  for (let round = 0; round < 200; round++) {
    const parts = [
      ['date', pick(['2026-01-31', '1/31/26', '31-OCT-2026'])],
      ['clock', pick(['3:00', '12:00:01'])],
      ['half', pick(['AM', 'pm', ''])],
      ['zone', pick(['+02:00', '-0500', 'Z', 'CEST', 'GMT+1', 'America/New_York', ''])],
    ].filter((part): part is [string, string] => Boolean(part[1]))
    const columns: [string, string][] = []
    for (const part of parts) columns.splice(below(columns.length + 1), 0, part)
    const detected = table(
      Object.fromEntries(columns.map(([name]) => [name, 'field'])),
      columns.map(([, cell]) => cell),
    )
    const settings = withRoles(
      NO_SETTINGS,
      columns.map(([name]) => [name, 'time']),
    )
    equal(importParameters(detected, settings).time, parts.map(([name]) => name).join(), columns.join(' '))
  }
})

test('a measurement column takes the place of a typed name', () => {
  const detected = table({ time: 'time', kind: 'field' })
  const settings = withRole(withOption(NO_SETTINGS, 'measurement', 'typed'), detected, 'kind', 'measurement')
  deepEqual(importParameters(detected, settings), { measurement_column: 'kind' })
})

test('the name column stays the measurement when tags are chosen', () => {
  const detected = table({ name: 'measurement', time: 'time', host: 'field' })
  const settings = withRole(NO_SETTINGS, detected, 'host', 'tag')
  deepEqual(importParameters(detected, settings), { tags: 'host', measurement_column: 'name' })
})

test('commas and backslashes in names do not split a list', () => {
  const names = ['a\\', 'b,c']
  const detected = table(Object.fromEntries(names.map((name) => [name, 'field'])))
  const settings = names.reduce((before, name) => withRole(before, detected, name, 'ignored'), NO_SETTINGS)
  equal(importParameters(detected, settings).ignore, 'a\\ ,b\\,c')
})

test('the fixes in a message become settings', () => {
  const [missing, type] = fixes(`has "--decimal , to "; use --missing 'n\\,a' or --types 'it'\\''s\\,x=y=string' to`)
  deepEqual(missing?.options, { missing: 'n\\,a' })
  deepEqual(type?.types, new Map([["it's,x=y", 'string']]))
  deepEqual([...(fixes("use --types 'Open=string,Close=string'")[0]?.types.keys() ?? [])], ['Open', 'Close'])
  const options = (message: string): unknown[] => fixes(message).map((settings) => settings.options)
  deepEqual(options('use --decimal . or --decimal , to name it'), [{ decimal: '.' }, { decimal: ',' }])
  deepEqual(options('with --precision us or --precision ns'), [{ precision: 'u' }, { precision: 'ns' }])
  deepEqual(options('skip them with --skip-rows 3'), [{ skip_rows: '3' }])
  deepEqual(options("use --time 'a\\,b,c' --time-format '%Y %H' to"), [{ time: 'a\\,b,c', time_format: '%Y %H' }])
  deepEqual(options('use --precision u or --precision ns'), [{ precision: 'u' }, { precision: 'ns' }])
  deepEqual([...(fixes("use --fields 'Start,End'")[0]?.roles.keys() ?? [])], ['Start', 'End'])
  deepEqual(options('use --strip-units. Drop the field'), [{ strip_units: 'true' }])
  deepEqual(options("with --sheet 'May' or --sheet 'June 2026'"), [
    { sheet: 'May', measurement: '' },
    { sheet: 'June 2026', measurement: '' },
  ])
  deepEqual(options('--timezone Mars: use a name'), [])
})

test('only a complete import is good', () => {
  const csv = { points: 2, replaced: 0, conflicts: 0, empty_rows: 0, exact: true }
  const level = (report: Partial<Report>): string =>
    summarize({ points: [], written: 2, refused: 0, reasons: [], warnings: [], csv, ...report }).level
  equal(level({}), 'good')
  equal(level({ refused: 1 }), 'doubtful')
  equal(level({ csv: { ...csv, replaced: 1, conflicts: 1 } }), 'doubtful')
  equal(level({ written: 0 }), 'bad')
})

test('a point gives its measurement and time', () => {
  equal(measurementName('a\\ b\\,c\\d,t=1 v=1'), 'a b,c\\d')
  equal(utcTime('m v=1 1769860800000000000'), '2026-01-31 12:00:00 UTC')
  equal(utcTime('m v="a 1"'), undefined)
})

const LINES: Report = { points: [], written: 3, refused: 0, reasons: [], warnings: [] }

test('lines that overwrite each other are not counted as points', () => {
  const summary = (merged: number, conflicts: number, refused = 0): string =>
    Object.values(summarize({ ...LINES, refused, overlap: { merged, conflicts } })).join(' ')
  equal(summary(0, 0), 'good 3 points written.')
  equal(summary(1, 0), 'good 2 points written, 1 line merged into earlier points.')
  equal(summary(2, 2), 'doubtful Incomplete: 1 point written, 2 lines overwrote different values of earlier lines.')
  match(summary(2, 0, 1), /at most 2 points/)
  match(summarize(LINES).text, /at most 3 points/)
})

test('the chart shows the imported field and times', () => {
  const first = { name: 'm', numeric_field: 'v', start_ms: -5000, end_ms: 1 }
  deepEqual(chartParameters({ ...LINES, first_measurement: first }), { measurement: 'm', field: 'v', range: '-5000-1' })
})
