// A dashboard on a wall.
import { equal, match, ok } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { button, field, submit } from '../admin.mjs'
import { go, reload, visit, withPage } from '../browser.mjs'
import { call, cellOf, cellWith, inRows, reading, withDashboards } from '../dashboard-page.mjs'
import { DB, withExplorer, write } from '../exploring.mjs'
import { HOSTILE } from '../node.mjs'
import { assertAbsent, eventually } from '../waiting.mjs'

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
    const ticked = () => dialog.locator('label:has(:checked)').allTextContents()
    await eventually(ticked, [` ${DB} (retention policy autogen)`])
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

  await visit(display, kept.replace('=hall', '=cellar'))
  await cellOf(display, 'influxql').getByText('has no value “cellar”').waitFor()
  if (url.includes('token=')) {
    await visit(display, url.slice(0, -10))
    await display.getByText('is not valid on this node').waitFor()
  }

  await visit(display, kept)
  await showsValue(display, '41')
}

async function endsWithItsToken(page, display) {
  await go(page, 'tokens')
  await page.getByRole('button', { name: /^Revoke token Display: / }).click()
  await page.getByRole('dialog').locator('footer button').last().click()

  for (const role of ['article', 'dialog'])
    await assertAbsent(display.getByRole(role), { after: display.getByText('has been revoked') })
}

export const display_keeps_itself_current_until_its_token_is_revoked = (browser, node) => {
  const test = async (page) => {
    const dashboard = await storeDashboard(node)
    const url = await createLink(page, node, dashboard.id)
    equal(url.includes('token='), Boolean(node.user))
    match(url, /[?&]refresh=1(&|$)/)

    const beside = await page.context().newPage()
    await visit(beside, url)
    await showsValue(beside, '41')
    ok(!beside.url().includes('token='))
    await assertAbsent(beside.getByRole('navigation'), { after: cellOf(beside, 'chart') })
    const fillsScreen = async () => {
      const grid = await beside.locator('.cell').last().boundingBox()
      return Math.abs(grid.y + grid.height - beside.viewportSize().height) < 20
    }
    await eventually(fillsScreen, true, 'the cells fill the screen')
    await assertAccessible(beside, 'display')
    await survivesBrokenLinks(beside, url)
    await reload(page)
    await button(page, 'Rename…').waitFor()

    // A new context with the same storage is what a restart of the browser leaves.
    const storageState = await page.context().storageState()
    const restarted = async (display) => {
      // The console that is open here reloads itself to become a display, so its mark would not last.
      await display.goto(beside.url())
      await followsTheNode(display, node, dashboard)
      if (node.user) await endsWithItsToken(page, display)
    }
    await withPage(browser, node.url, restarted, { storageState })
  }

  return withDashboards(node, () => withExplorer(browser, node, () => write(node, ['m,room=hall v=41']), test))
}
