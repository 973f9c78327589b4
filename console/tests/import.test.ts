import { deepEqual, equal } from 'node:assert/strict'
import { test } from 'node:test'
import { parseAdvice } from '../src/import/advice'
import { summarize } from '../src/import/outcome'
import { measurementName, utcTime } from '../src/import/point'
import { importParameters, NO_SETTINGS, type Settings, withOption, withRole, withRoles } from '../src/import/settings'
import type { Report, Role, Table } from '../src/server/import'

function table(roles: Record<string, Role>, row: string[] = []): Table {
  return {
    columns: Object.entries(roles).map(([name, role]) => ({ name, role, type: null })),
    rows: [row],
    delimiter: ',',
    has_header: true,
    has_other_tables: false,
    measurement: 'm',
    timezone: 'UTC',
    suggested: {},
  }
}

const fixes = (message: string): Settings[] => parseAdvice(message).flatMap(({ apply }) => apply?.(NO_SETTINGS) ?? [])

test('a new time column replaces the old one', () => {
  const detected = table({ time: 'time', at: 'field', v: 'field' })
  deepEqual(importParameters(detected, withRole(NO_SETTINGS, detected, 'at', 'time')), { time: 'at', ignore: 'time' })
})

test('the time of day follows the date', () => {
  const detected = table({ clock: 'field', date: 'time' }, ['12:00', '2026-01-31'])
  equal(importParameters(detected, withRoles(NO_SETTINGS, [['clock', 'time']])).time, 'date,clock')
})

test('a measurement column takes the place of a typed name', () => {
  const detected = table({ time: 'time', kind: 'field' })
  const settings = withRole(withOption(NO_SETTINGS, 'measurement', 'typed'), detected, 'kind', 'measurement')
  deepEqual(importParameters(detected, settings), { measurement_column: 'kind' })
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
  const options = (message: string): unknown[] => fixes(message).map((settings) => settings.options)
  deepEqual(options('use --decimal . or --decimal , to name it'), [{ decimal: '.' }, { decimal: ',' }])
  deepEqual(options('with --precision us or --precision ns'), [{ precision: 'u' }, { precision: 'ns' }])
  deepEqual(options('skip them with --skip-rows 3'), [{ skip_rows: '3' }])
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
