// Making, changing, importing and deleting dashboards.
import { deepEqual, equal, notEqual } from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { assertAccessible } from '../accessibility.mjs'
import { button, field, submit } from '../admin.mjs'
import { follow, go, reload } from '../browser.mjs'
import { call, cellNames, cellOf, cellWith, inRows, reading, withDashboards } from '../dashboard-page.mjs'
import { DB, nanoseconds, setting, withExplorer, write } from '../exploring.mjs'
import { assertAbsent, eventually, isSettled } from '../waiting.mjs'

const HOUR_MS = 3_600_000

function withPoints(browser, node, test) {
  const lines = [1, 2].map((hours) => `m v=${40 + hours} ${nanoseconds(Date.now() - hours * HOUR_MS - 60_000)}`)
  return withDashboards(node, () => withExplorer(browser, node, () => write(node, lines), test))
}

async function storeTwoCells(node) {
  const charts = inRows(['first', 'second'].map((name) => cellWith('Xy', name, reading('m'), { unknownOption: name })))
  return (await call(node, 'POST', '', { name: 'Plant', charts })).id
}

async function storedCells(node, id) {
  const { charts } = await call(node, 'GET', `/${id}`)
  return charts.map(({ name, kind, xPos, width, unknownOption }) => [name, kind, xPos, width, unknownOption].join(' '))
}

export const chart_of_each_language_becomes_a_cell_that_follows_the_range = (browser, node) =>
  withPoints(browser, node, async (page) => {
    const queries = {
      influxql: 'SELECT v FROM m WHERE $time',
      sql: 'SELECT time, v FROM m WHERE $time ORDER BY time',
      flux: reading('m'),
    }
    for (const [lang, q] of Object.entries(queries)) {
      await go(page, 'query', { db: DB, lang, q, range: '6h' })
      await button(page, 'Add to dashboard…').click()
      await field(page, 'Name of the cell').fill(lang)
      if (lang === 'influxql') await field(page, 'Name of the new dashboard').fill('Mine')
      else await field(page, 'Kind').selectOption('Single value')
      await submit(page, 'Add')
      await cellOf(page, lang).waitFor()
    }

    await cellOf(page, 'influxql').locator('canvas').waitFor()
    for (const name of ['sql', 'flux']) await cellOf(page, name).getByText('41', { exact: true }).waitFor()
    await setting(page, 'Time range').selectOption('1h')
    for (const name of Object.keys(queries)) await cellOf(page, name).getByText('No data').waitFor()

    await button(page, 'Download').click()
    await page.getByText('InfluxDB cannot run them').waitFor()

    // The database of the dashboards sorts first.
    await go(page, 'schema')
    await reload(page)
    await isSettled(page)
    notEqual(await setting(page, 'Database').inputValue(), '_dashboards')

    await go(page, 'query')
    await reload(page)
    await assertAbsent(setting(page, 'Database').locator('option[value="_dashboards"]'), {
      after: setting(page, 'Database'),
    })
  })

export const cells_are_changed_by_keyboard_and_keep_the_options_that_the_page_does_not_know = (browser, node) =>
  withPoints(browser, node, async (page) => {
    const id = await storeTwoCells(node)
    await go(page, 'dashboards', { id })
    const press = async (name, times = 1) => {
      await button(page, name).focus()
      for (let count = 0; count < times; count++) await page.keyboard.press('Enter')
    }

    await press('Menu of second')
    await assertAccessible(page, 'dashboard-menu')
    await press('Wider', 3)
    await press('Earlier', 2)
    await field(page, 'Kind').selectOption('Table')
    await page.keyboard.press('Escape')
    await eventually(() => page.evaluate(() => document.activeElement.ariaLabel), 'Menu of second')

    await page.keyboard.press('Enter')
    await button(page.getByRole('dialog'), 'Rename…').press('Enter')
    await field(page, 'Name').fill('renamed')
    await page.keyboard.press('Enter')
    const edited = ['first Xy 7 4 first', 'renamed Table 0 7 second']
    await eventually(() => storedCells(node, id), edited)
    await eventually(() => cellNames(page), ['renamed', 'first'])

    await press('Menu of renamed')
    await press('Remove')
    await eventually(() => storedCells(node, id), ['first Xy 0 4 first'])
    await page.keyboard.press('Enter')
    await eventually(() => storedCells(node, id), edited)
  })

export const edit_of_a_dashboard_that_somebody_else_has_changed_is_kept_and_overwrites_nothing = (browser, node) =>
  withPoints(browser, node, async (page) => {
    const id = await storeTwoCells(node)
    await go(page, 'dashboards', { id })
    await button(page, 'Menu of second').click()
    await call(node, 'PUT', `/${id}`, { ...(await call(node, 'GET', `/${id}`)), name: 'Theirs' })

    await button(page, 'Earlier').click()
    await page.getByText('Somebody else has changed').waitFor()
    await go(page, 'dashboards')
    await follow(page.getByRole('link', { name: 'Theirs' }))
    await eventually(() => cellNames(page), ['second', 'first'])

    await button(page, 'Save mine as a copy').click()
    await page.getByRole('heading', { name: 'Plant (copy)' }).waitFor()
    await eventually(() => cellNames(page), ['second', 'first'])
    deepEqual(await storedCells(node, id), ['first Xy 0 4 first', 'second Xy 4 4 second'])
  })

export const deleted_dashboard_comes_back_from_the_file_that_its_confirmation_offers = (browser, node) =>
  withPoints(browser, node, async (page) => {
    await storeTwoCells(node)
    await go(page, 'dashboards')
    await button(page, 'Delete Plant').click()
    const download = page.waitForEvent('download')
    await button(page, 'Download its file').click()
    const template = JSON.parse(readFileSync(await (await download).path(), 'utf8'))
    await submit(page, 'Delete')
    await page.getByText('No dashboards yet').waitFor()

    const importFile = (content) =>
      page
        .getByLabel('Import a file')
        .setInputFiles({ name: 'a.json', mimeType: 'application/json', buffer: Buffer.from(JSON.stringify(content)) })
    await importFile({ panels: [] })
    await page.getByRole('alert').waitFor()
    equal((await call(node, 'GET', '')).dashboards.length, 0)

    const check = {
      apiVersion: 'influxdata.com/v2alpha1',
      kind: 'CheckDeadman',
      metadata: { name: 'silent' },
      spec: {},
    }
    await importFile([...template, check])
    await page.getByText('checks and notifications do not run here').waitFor()
    await assertAccessible(page, 'dashboard-list')
    await follow(page.getByRole('link', { name: 'Plant' }))
    await eventually(() => cellNames(page), ['first', 'second'])
  })
