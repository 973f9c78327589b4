// Changes that must not do more than the user has asked for, or lose what the user has typed.
import { deepEqual, equal } from 'node:assert/strict'
import { button, field, queryRows, quote, submit } from '../admin.mjs'
import { alertTasks, input, NEW_ALERT, save, withAlerts } from '../alert-page.mjs'
import { go, visit } from '../browser.mjs'
import { call, cellOf, cellWith, reading, withDashboards } from '../dashboard-page.mjs'
import { DB, withExplorer, write } from '../exploring.mjs'
import { callApi } from '../task-page.mjs'
import { eventually, isSettled } from '../waiting.mjs'

const withPoint = (browser, node, test) => withExplorer(browser, node, () => write(node, ['m v=1']), test)

const storeDashboard = (node) =>
  call(node, 'POST', '', { name: 'Home', charts: [cellWith('Xy', 'chart', reading('m'))] })

/** Stores a dashboard, and opens it. */
function withDashboard(browser, node, test) {
  const open = async (page) => {
    const dashboard = await storeDashboard(node)
    await go(page, 'dashboards', { id: dashboard.id })
    await cellOf(page, 'chart').waitFor()
    await test(page, dashboard)
  }
  return withDashboards(node, () => withPoint(browser, node, open))
}

/** The node carries out the next `POST` to this path, but the page gets no response. */
async function loseNextResponse(page, path) {
  let isLost = false
  await page.route(`**/${path}`, async (route) => {
    if (isLost || route.request().method() !== 'POST') return route.continue()

    isLost = true
    await route.fetch()
    return route.abort()
  })
}

async function createDisplay(page, id, name) {
  await go(page, 'dashboards', { id })
  await page.waitForURL(/zone=/)
  await button(page, 'Show on a display…').click()
  await field(page, 'Name of the display').fill(name)
  await button(page, 'Create link').click()
  await page.getByText('Paste this whole link as the browser’s start page').waitFor()
  await submit(page, 'Done')
}

export async function deleting_a_dashboard_revokes_its_ticked_displays_but_not_those_of_a_namesake(browser, node) {
  if (!node.user) return 'needs authentication'

  const displays = async () =>
    (await callApi(node, 'GET', 'authorizations')).authorizations.filter(({ description }) =>
      description.startsWith('Display: '),
    )
  const test = async (page, dashboard) => {
    const namesake = await storeDashboard(node)
    const permissions = [{ action: 'read', resource: { type: 'dashboards', id: namesake.id } }]
    await callApi(node, 'POST', 'authorizations', { description: 'Display: Cellar (Home)', permissions })
    for (const name of ['Kitchen', 'Hall']) await createDisplay(page, dashboard.id, name)

    await button(page, 'Delete…').click()
    await page.getByLabel('Revoke the token “Display: Hall (Home)”').uncheck()
    await isSettled(page)
    equal(await page.getByRole('checkbox').count(), 2)
    await submit(page, 'Delete')

    const left = (await displays()).map(({ description }) => description)
    deepEqual(left.sort(), ['Display: Cellar (Home)', 'Display: Hall (Home)'])
  }

  try {
    return await withDashboard(browser, node, test)
  } finally {
    for (const { id } of await displays()) await callApi(node, 'DELETE', `authorizations/${id}`)
  }
}

export const measurement_and_database_are_renamed_in_a_form_that_says_what_stops_working = (browser, node) =>
  withPoint(browser, node, async (page) => {
    const name = 'air "inside"'
    await go(page, 'schema', { db: DB, measurement: 'm' })
    await button(page, 'Rename measurement…').click()
    equal(await button(page, 'Rename measurement').isDisabled(), true)

    await field(page, 'New name').fill(name)
    await page.getByText('Dashboards, alerts and tasks that read “m” find no points').waitFor()
    await submit(page, 'Rename measurement')

    await page.getByRole('heading', { name }).waitFor()
    await page.getByRole('link', { name }).waitFor()
    deepEqual(await queryRows(node, `SHOW MEASUREMENTS ON ${quote(DB)}`), [[name]])

    for (const database of [`${DB} 2`, DB]) {
      await button(page, 'Rename database…').click()
      await field(page, 'New name').fill(database)
      await submit(page, 'Rename database')
      await page
        .getByRole('combobox', { name: 'Database' })
        .locator('option:checked')
        .getByText(database, { exact: true })
        .waitFor({ state: 'attached' })
      deepEqual(await queryRows(node, `SHOW MEASUREMENTS ON ${quote(database)}`), [[name]])
    }
  })

export const alert_is_created_once_if_the_first_response_was_lost = (browser, node) =>
  withAlerts(browser, node, async (page) => {
    await go(page, 'alerts', NEW_ALERT)
    await input(page, 'Value').fill('30')
    await loseNextResponse(page, 'api/v2/tasks')

    await button(page, 'Create alert').click()
    await page.getByText('It may have been saved anyway').waitFor()
    await save(page, 'Create alert')

    equal((await alertTasks(node)).length, 1)
  })

export const dashboard_is_copied_once_after_a_lost_response_and_a_double_click = (browser, node) =>
  withDashboard(browser, node, async (page, dashboard) => {
    await call(node, 'PUT', `/${dashboard.id}`, { ...dashboard, name: 'Theirs' })
    await button(page, 'Menu of chart').click()
    await button(page, 'Duplicate').click()
    await loseNextResponse(page, 'api/v2/dashboards')

    await button(page, 'Save mine as a copy').click()
    await page.getByText('It may have been saved anyway').waitFor()
    await button(page, 'Save mine as a copy').dblclick()
    await page.getByRole('heading', { name: 'Home (copy)' }).waitFor()

    const { dashboards } = await call(node, 'GET', '')
    deepEqual(dashboards.map(({ name }) => name).sort(), ['Home (copy)', 'Theirs'])
  })

export const double_click_on_save_does_not_reach_the_button_that_takes_its_place = (browser, node) =>
  withDashboard(browser, node, async (page, { id }) => {
    await button(page, 'New cell').click()
    await field(page, 'Kind').selectOption('Note')

    await button(page, 'Save').click()
    // The place of a button depends on the fonts, so the pointer is led to it for the second click.
    await button(page, 'Delete…').hover()
    await page.mouse.down({ clickCount: 2 })
    await page.mouse.up({ clickCount: 2 })

    await button(page, 'Rename…').click()
    await page.getByRole('dialog', { name: 'Rename the dashboard' }).waitFor()
    await eventually(async () => (await call(node, 'GET', `/${id}`)).charts.length, 2)
  })

export async function signing_out_names_the_unsaved_edits_and_keeps_them_if_it_is_canceled(browser, node) {
  if (!node.user) return 'needs authentication'

  return withDashboard(browser, node, async (page) => {
    const dashboardAddress = page.url()
    await go(page, 'tasks', { new: 'downsampling' })
    await field(page, 'Description').fill('half done')
    await visit(page, dashboardAddress)
    await button(page, 'New cell').click()
    await field(page, 'Title').fill('Freezer')

    await button(page, 'Sign out').click()
    const edits = await page.getByRole('dialog', { name: 'Sign out?' }).locator('pre').textContent()
    deepEqual(edits.split('\n').sort(), ['A new task', 'The cell “Freezer” of the dashboard “Home”'])
    await submit(page, 'Cancel')
    await eventually(() => field(page, 'Title').inputValue(), 'Freezer')

    await button(page, 'Sign out').click()
    await submit(page, 'Sign out')
    await page.getByRole('dialog', { name: 'Sign in' }).waitFor()
  })
}
