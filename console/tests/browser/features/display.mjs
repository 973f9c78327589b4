// A dashboard on a wall.
import { deepEqual, equal, ok } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { button, field, submit } from '../admin.mjs'
import { go, withPage } from '../browser.mjs'
import { call, cellOf, cellWith, inRows, reading, withDashboards } from '../dashboard-page.mjs'
import { DB, withExplorer, write } from '../exploring.mjs'
import { HOSTILE } from '../node.mjs'

const CELLS = ['flux', 'influxql', 'sql']

const FIXED_RANGE = '1000000-2000000'

const typed = (language, query) => ({
  kind: 'Single_Stat',
  name: language,
  queries: [{ query, language, database: DB }],
})

async function storeDashboard(node) {
  const charts = inRows([
    cellWith('Single_Stat', 'flux', reading('m', '|> last()')),
    typed('influxql', 'SELECT last(v) FROM m WHERE $time AND room = $room'),
    typed('sql', 'SELECT max(v) FROM m WHERE $time'),
    cellWith('Xy', 'chart', reading('m'), { width: 12, height: 4 }),
  ])
  const variables = [{ name: 'room', type: 'constant', values: ['attic', 'hall'] }]
  return call(node, 'POST', '', { name: HOSTILE, charts, variables, opensWith: { range: FIXED_RANGE } })
}

async function createLink(page, node, id) {
  await go(page, 'dashboards', { id, refresh: '1', 'v.room': 'hall' })
  await button(page, 'Show on a display…').click()
  const dialog = page.getByRole('dialog')

  if (node.user) {
    await dialog.getByText('Whoever has the link can read all points').waitFor()
    const ticked = await dialog.locator('label:has(:checked)').allTextContents()
    deepEqual(ticked, [` ${DB} (retention policy autogen)`])
    await field(dialog, 'Name of the display').fill('Kitchen')
    await button(dialog, 'Create link').click()
  }

  const url = await dialog.locator('code').textContent()
  await submit(page, 'Done')
  return url
}

async function showsValue(page, value) {
  for (const name of CELLS) await cellOf(page, name).getByText(value, { exact: true }).waitFor()
}

async function followsTheNode(display, node, dashboard) {
  await write(node, ['m,room=hall v=42'])
  await showsValue(display, '42')
  await call(node, 'PUT', `/${dashboard.id}`, { revision: dashboard.revision, name: 'Renamed' })
  await display.getByRole('heading', { name: 'Renamed' }).waitFor()

  // Some proxies answer like this while they cannot find the node.
  await display.route('**/api/v2/dashboards/*', (route) => route.fulfill({ status: 404, body: '404 page not found' }))
  await display.getByText('These values are old').waitFor()
  await display.unrouteAll()

  await display.route('**/*', (route) => route.abort())
  await cellOf(display, 'flux').getByText('Old result').waitFor()
  await display.getByText('These values are old').waitFor()
  await showsValue(display, '42')
  await write(node, ['m,room=hall v=43'])
  await display.unroute('**/*')
  await showsValue(display, '43')
  await display.getByText('These values are old').waitFor({ state: 'detached' })
}

async function survivesBrokenLinks(display, url) {
  const kept = display.url()

  await display.goto(kept.replace('=hall', '=cellar'))
  await cellOf(display, 'influxql').getByText('has no value “cellar”').waitFor()
  if (url.includes('token=')) {
    await display.goto(url.slice(0, -10))
    await display.getByText('is not valid on this node').waitFor()
  }

  await display.goto(kept)
  await showsValue(display, '41')
}

async function endsWithItsToken(page, display) {
  await go(page, 'tokens')
  await page.getByRole('button', { name: /^Revoke token Display: / }).click()
  await page.getByRole('dialog').locator('footer button').last().click()

  await display.getByText('has been revoked').waitFor()
  equal(await display.getByRole('article').count(), 0)
  equal(await display.getByRole('dialog').count(), 0)
}

export const display_keeps_itself_current_until_its_token_is_revoked = (browser, node) => {
  const test = async (page) => {
    const dashboard = await storeDashboard(node)
    const url = await createLink(page, node, dashboard.id)
    equal(url.includes('token='), Boolean(node.user))

    const beside = await page.context().newPage()
    await beside.goto(url)
    await showsValue(beside, '41')
    ok(!beside.url().includes('token='))
    equal(await beside.getByRole('navigation').count(), 0)
    const grid = await beside.locator('.cell').last().boundingBox()
    ok(Math.abs(grid.y + grid.height - beside.viewportSize().height) < 20, 'the cells fill the screen')
    await assertAccessible(beside, 'display')
    await survivesBrokenLinks(beside, url)
    await page.reload()
    await button(page, 'Rename…').waitFor()

    // A new context with the same storage is what a restart of the browser leaves.
    const storageState = await page.context().storageState()
    const restarted = async (display) => {
      await display.goto(beside.url())
      await followsTheNode(display, node, dashboard)
      if (node.user) await endsWithItsToken(page, display)
    }
    await withPage(browser, node.url, restarted, { storageState })
  }

  return withDashboards(node, () => withExplorer(browser, node, () => write(node, ['m,room=hall v=41']), test))
}
