// The Write page: typed points, and the preview of files.
import { deepEqual, equal } from 'node:assert/strict'
import { gzipSync } from 'node:zlib'
import { assertAccessible } from '../accessibility.mjs'
import { go } from '../browser.mjs'
import { answer, choose, dropFile, previewColumns, previewIsCurrent, withWritePage } from '../importing.mjs'
import { DATABASE, HOSTILE } from '../node.mjs'
import { withConsole } from '../session.mjs'
import { assertAbsent, eventually } from '../waiting.mjs'
import { workbook } from '../workbook.mjs'

const DB = 'write-tests'
/** 2026-01-31T12:00:00Z. */
const NOON = '1769860800000000000'

async function firstPoint(page) {
  await previewIsCurrent(page)
  return (await page.locator('.import pre').textContent()).split('\n')[0]
}

export const typed_points_are_kept_and_a_partial_write_says_so = (browser, node) =>
  withWritePage(browser, node, DB, async (page, write) => {
    const text = 'typed,city=Oslo temperature=3.5 1769860800\nno fields\n'
    await page.getByLabel('Line protocol').fill(text)
    await page.getByRole('button', { name: 'Timestamp unit: Seconds' }).click()
    await go(page, 'schema')
    await page.locator('.drop').waitFor({ state: 'detached' })
    await go(page, 'write', { db: DB })
    await eventually(() => page.getByLabel('Line protocol').inputValue(), text)
    await page.getByText('The first point goes to typed at 2026-01-31 12:00:00 UTC').waitFor()
    await write()
    await page.getByRole('alert').getByText('Incomplete: 1 point written, 1 line rejected').waitFor()
    await page.getByRole('region', { name: 'Rejected lines' }).getByRole('rowheader', { name: '2' }).waitFor()
    const { results } = await node.query(`SELECT * FROM "${DB}"..typed`)
    deepEqual(results[0].series[0].values, [['2026-01-31T12:00:00Z', 'Oslo', 3.5]])

    await page.getByLabel('Line protocol').fill('same v=1\nsame v=2\nsame v=3')
    await write()
    await page.getByText('Incomplete: 1 point written, 2 lines overwrote').waitFor()

    // Only the write can find that the field has another type.
    await page.getByLabel('Line protocol').fill('typed temperature="warm" 1769860801')
    await write()
    await assertAbsent(page.getByRole('link', { name: 'Show chart' }), {
      after: page.getByRole('alert').getByText('Nothing was written, 1 line rejected'),
    })
  })

export const the_destination_stays_with_the_draft = (browser, node) =>
  withWritePage(browser, node, DB, async (page) => {
    await node.query(`CREATE RETENTION POLICY long ON "${DB}" DURATION INF REPLICATION 1`)
    await go(page, 'write', { db: DB, rp: 'long' })
    await page.getByLabel('Line protocol').fill(`kept s="x",v=1 ${NOON}`)
    await go(page, 'schema', { db: DATABASE })
    await page.getByRole('heading', { name: 'Retention policies' }).waitFor()
    await go(page, 'write')
    await page.getByRole('button', { name: `Write to ${DB}, retention policy long` }).click()
    const result = page.getByText(`1 point written. Destination: ${DB}, retention policy long.`)
    const chart = { db: DB, rp: 'long', measurement: 'kept', field: 'v', range: '1769860799000-1769860801001' }
    equal(await result.getByRole('link').getAttribute('href'), `#/query?${new URLSearchParams(chart)}`)
    await go(page, 'write', { db: DB, rp: 'missing' })
    await result.waitFor({ state: 'detached' })
    await page.getByRole('button', { name: 'retention policy missing' }).click()
    await page.getByText('Nothing was written.').waitFor()

    await node.query(`ALTER DATABASE "${DB}" RENAME TO "${DB}-renamed"`)
    await page.getByRole('button', { name: 'retention policy missing' }).click()
    const failure = page.getByRole('alert').filter({ hasText: 'was renamed' })
    await failure.filter({ hasText: 'Nothing was written' }).waitFor()
    // The new address makes the page reload the preview and its list of databases.
    await page.getByLabel('Retention policy').selectOption('')
    await failure.filter({ hasNotText: 'Nothing was written' }).waitFor()
    await page.getByRole('button', { name: 'New database' }).click()
    await failure.waitFor({ state: 'detached' })
    await page.getByRole('textbox', { name: 'New database' }).fill(DB)
    await page.getByRole('button', { name: 'Create database and write' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Create database and write' }).click()
    await page.getByRole('dialog').getByText('old name of a renamed database').waitFor()
  }).finally(() => node.query(`DROP DATABASE "${DB}-renamed"`))

export const roles_and_types_are_detected_and_changed_by_a_click = (browser, node) =>
  withWritePage(browser, node, DB, async (page, write) => {
    const csv = `Messwerte;;;;;\nDatum;Zeit;${HOSTILE};"a,""b""";v;v\n31.01.2026;13:00;Köln;7,5;1;true\n31.01.2026;14:00;Köln;n/a;2;false\n`
    await dropFile(page, 'wetter.csv.gz', gzipSync(csv))
    await page.getByRole('button', { name: 'Null values: n/a' }).click()
    deepEqual(await previewColumns(page), [
      'Datum: time',
      'Zeit: time',
      `${HOSTILE}: field string`,
      'a,"b": field float',
      'v: field float',
      'v_2: field boolean',
    ])
    equal(await page.getByLabel('Delimiter').isVisible(), false)
    await answer(page, `${HOSTILE} is a tag`)
    await page.getByLabel('Time zone').fill('Europe/Berlin')
    await page.getByText('at 2026-01-31 12:00:00 UTC. Times without a zone are read as Europe/Berlin').waitFor()
    await choose(page, 'Type of v', 'integer')
    await choose(page, 'Role of v_2', 'ignored')
    await write()
    await page.getByRole('status').getByText('2 points written.').waitFor()
    await page.getByText('Advanced options').click()
    await assertAccessible(page, 'write-preview')
    const { results } = await node.query(`SELECT * FROM "${DB}"..wetter LIMIT 1`)
    deepEqual(results[0].series[0].columns, ['time', HOSTILE, 'a,"b"', 'v'])
    deepEqual(results[0].series[0].values, [['2026-01-31T12:00:00Z', 'Köln', 7.5, 1]])

    await dropFile(page, 'wetter.csv', 'time,v,w\n2026-01-31,1,2\n')
    await choose(page, 'Role of v', 'tag')
    await page.getByRole('button', { name: 'Make it a field' }).click()
    deepEqual(await previewColumns(page), ['time: time', 'v: field float', 'w: field float'])
  })

export const column_with_the_name_of_a_stored_tag_needs_a_choice = (browser, node) =>
  withWritePage(browser, node, DB, async (page, write) => {
    await page.getByLabel('Line protocol').fill('Tag,id=1 v=1 1\nField,id=1 v=1 1')
    await write()
    await page.getByRole('status').getByText('2 points written.').waitFor()

    for (const [role, point] of Object.entries({ Tag: 'Tag,id=1 v=2', Field: 'Field id=1,v=2' })) {
      await dropFile(page, `${role}.csv`, 'time,id,v\n2026-01-31 12:00Z,1,2\n')
      await page.getByRole('alert').getByText('hide the tag').waitFor()
      equal(await page.getByRole('button', { name: `Write to ${DB}` }).isDisabled(), true)

      await page.getByRole('button', { name: `Role: ${role}` }).click()
      equal(await firstPoint(page), `${point} ${NOON}`)
      await write()
      await page.getByRole('status').getByText('1 point written.').waitFor()
    }
  })

export const files_of_every_kind_get_a_preview = (browser, node) =>
  withWritePage(browser, node, DB, async (page) => {
    await dropFile(page, 'headerless.tsv', '1769860800\tOslo\t1.5\n')
    await choose(page, 'Role of column_1', 'time')
    await answer(page, 'column_2 is a tag')
    deepEqual(await previewColumns(page), ['column_1: time', 'column_2: tag', 'column_3: field float'])
    equal(await firstPoint(page), `headerless,column_2=Oslo column_3=1.5 ${NOON}`)

    await dropFile(page, 'no-time.csv', 'v,at\n1.5,1769860800\n')
    await page.getByRole('alert').getByText('Every point needs a time').waitFor()
    equal(await page.getByRole('button', { name: `Write to ${DB}` }).isDisabled(), true)
    await choose(page, 'Role of at', 'time')
    equal(await firstPoint(page), `no-time v=1.5 ${NOON}`)

    await dropFile(page, 'parts.csv', 'Offset,Date,AM/PM,Time,v\n+03:00,2026-01-31,PM,3:00,1\n')
    equal(await firstPoint(page), `parts v=1 ${NOON}`)

    await dropFile(page, 'header.csv', '"Date Time, GMT-05:00",v\n2026-01-31 07:00,1\n')
    await page.getByRole('button', { name: 'Time zone: GMT-05:00' }).click()
    await page.getByText('at 2026-01-31 12:00:00 UTC').waitFor()

    await dropFile(page, 'zones.csv', 'time,zone,v\n2026-01-31 13:00,Europe/Oslo,1\n')
    await page.getByRole('button', { name: 'Time: time + zone' }).click()
    await page.getByText('at 2026-01-31 12:00:00 UTC').waitFor()

    await dropFile(page, 'annotated.csv', 'm|measurement,site|tag,n|long,t|dateTime\nheat,a,1,2026-01-31T12:00:00Z\n')
    deepEqual(await previewColumns(page), ['m: measurement', 'site: tag', 'n: field integer', 't: time'])
    await choose(page, 'Role of site', 'field')
    equal(await firstPoint(page), `heat site="a",n=1i ${NOON}`)

    const names = Array.from({ length: 51 }, (_, index) => `c${index}`)
    await dropFile(page, 'wide.csv', `time,${names}\n1769860800,${names.map(() => 1)}\n`)
    await page.getByRole('button', { name: 'Next columns' }).click()
    await page.getByLabel('Role of c50').waitFor()
    deepEqual(await previewColumns(page), ['c49: field float', 'c50: field float'])

    await dropFile(page, 'points.txt', `cpu v=1 ${NOON}\n`)
    equal(await firstPoint(page), `cpu v=1 ${NOON}`)
  })

export async function only_writable_databases_are_offered(browser, node) {
  if (!node.user) return 'needs authentication'
  const account = { user: 'importer', password: 'secret' }
  await node.query(`CREATE DATABASE "a-readable"; CREATE DATABASE "${DB}"; CREATE USER importer WITH PASSWORD 'secret'`)
  await node.query(`GRANT READ ON "a-readable" TO importer; GRANT WRITE ON "${DB}" TO importer`)
  const test = async (page) => {
    await go(page, 'write')
    await page.getByLabel('Line protocol').fill('m v=1 1')
    await page.getByRole('button', { name: `Write to ${DB}` }).click()
    await page.getByText('1 point written.').waitFor()
    await eventually(() => page.getByLabel('Database').locator('option').allTextContents(), [DB])
    await assertAbsent(page.getByText(/New database|Show chart/), { after: page.getByText('1 point written.') })
    await go(page, 'write', { db: 'a-readable' })
    await assertAbsent(page.getByRole('button', { name: 'Write to' }), {
      after: page.getByText('You may not write to a-readable'),
    })
  }
  try {
    return await withConsole(browser, node, test, { account })
  } finally {
    await node.query(`DROP USER importer; DROP DATABASE "a-readable"; DROP DATABASE "${DB}"`)
  }
}

export const a_workbook_is_written_after_clicks_on_its_sheet_and_on_stripping_units = (browser, node) =>
  withWritePage(browser, node, DB, async (page, write) => {
    const readings = [
      ['Datum', 'Uhrzeit', 'kwh', 'outside'],
      ['31.01.2026', '12:00', 1.234, '21.5 °C'],
    ]
    await dropFile(page, 'meter.xlsx', workbook({ Notes: [['Read by hand']], Readings: readings }))
    await page.getByRole('button', { name: 'Sheet of a workbook: Readings' }).click()
    await page.getByRole('button', { name: 'Strip units' }).click()
    await page.getByRole('button', { name: 'Strip units' }).waitFor({ state: 'detached' })
    await answer(page, 'Measurement: Readings')
    await answer(page, 'Time zone: UTC')
    equal(await firstPoint(page), `Readings kwh=1.234,outside=21.5 ${NOON}`)

    await write()
    await page.getByText('1 point written.').waitFor()
  })
