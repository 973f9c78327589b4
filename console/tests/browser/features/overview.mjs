// The Overview page of a node with data.
import { doesNotMatch, equal } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { tile } from '../admin.mjs'
import { reload } from '../browser.mjs'
import { member } from '../cluster.mjs'
import { DATABASE } from '../node.mjs'
import { withConsole } from '../session.mjs'
import { assertAbsent, eventually, isSettled } from '../waiting.mjs'

export const overview_shows_state_rates_and_sizes = (browser, node) =>
  withConsole(browser, node, async (page) => {
    const { version } = await (await fetch(`${node.url}/ping?verbose=true`)).json()
    await tile(page, 'Version', version.split('hyperbytedb.')[1]).waitFor()
    await tile(page, 'Health', /^healthy/).waitFor()
    await tile(page, 'Uptime', /^\d/).waitFor()
    await tile(page, 'Leader', 'single node').waitFor()
    await tile(page, 'Write rate', /measuring|points/).waitFor()
    // Traffic is repeated, because a slow response restarts the measurement.
    const isActive = async (name) => (await tile(page, name, /^[\d.,]*[1-9][\d.,]* \w+\/s/).count()) > 0
    const showsTraffic = async () => {
      const scraped = page.waitForResponse('**/metrics')
      await node.write(['overview_test value=1'])
      await node.query('SHOW DATABASES')
      await (await scraped).finished()
      await isSettled(page)
      return (await isActive('Write rate')) && (await isActive('Query rate'))
    }
    await eventually(showsTraffic, true, 'the rates stay at zero')
    const row = page.getByRole('row', { name: DATABASE })
    await row.locator('[data-label=Rows]', { hasText: /^[1-9]\d*,\d{3}/ }).waitFor()
    await row.locator('[data-label=Size]', { hasText: /^[1-9]/ }).waitFor()
    await row.locator('[data-label=Series]', { hasText: /^[1-9]/ }).waitFor()
    await assertAccessible(page, 'overview')
  }).finally(() => node.send(`/query?db=${DATABASE}`, new URLSearchParams({ q: 'DROP MEASUREMENT overview_test' })))

export const overview_does_not_show_failures_as_zero_or_healthy = (browser, node) =>
  withConsole(browser, node, async (page) => {
    const nodes = ['active', 'disconnected', 'disconnected'].map((state, index) => member(index + 1, state))
    const diskFull = { status: 503, json: { message: 'read-only: the disk is full' } }
    const responses = {
      metrics: { status: 404, body: '404 page not found' },
      health: diskFull,
      ready: diskFull,
      'api/v1/storage': { status: 500, json: { error: 'cannot list the files' } },
      'cluster/nodes': { json: { nodes } },
      'cluster/leader': { json: { leader_addr: null } },
    }
    for (const [path, response] of Object.entries(responses)) {
      await page.route(`${node.url}/${path}`, (route) => route.fulfill(response))
    }
    await reload(page)
    await tile(page, 'Health', /^unhealthy.*the disk is full/).waitFor()
    await tile(page, 'Leader', /^none.*1 of 3 nodes active/).waitFor()
    for (const name of ['Write rate', 'Query rate', 'Uptime']) await tile(page, name, /^unknown/).waitFor()
    await assertAbsent(page.getByText('No points yet'), { after: page.getByText('cannot list the files') })
    const cells = await page.getByRole('row', { name: DATABASE }).locator('.number').allTextContents()
    doesNotMatch(cells.join(), /\d/)
    await assertAccessible(page, 'overview-failing')

    // A leader that has lost its majority still names itself, and passes its own health check.
    await page.unroute(`${node.url}/health`)
    await page.route(`${node.url}/cluster/leader`, (route) => route.fulfill({ json: { leader_addr: nodes[0].addr } }))
    await reload(page)
    await tile(page, 'Leader', /^none.*no majority/).waitFor()
    await tile(page, 'Health', /^degraded.*no majority/).waitFor()
  })

export const overview_says_that_it_knows_of_no_backup_until_that_is_dismissed = (browser, node) =>
  withConsole(browser, node, async (page) => {
    const notice = page.getByRole('region', { name: 'Backup' })
    await notice.getByText('hyperbytedb backup').waitFor()
    await isSettled(page)
    equal(await page.getByRole('region', { name: 'Authentication' }).count(), node.user ? 0 : 1)

    await notice.getByRole('button', { name: 'Dismiss' }).click()
    const loaded = page.waitForResponse('**/api/v1/precautions')
    await reload(page)
    await loaded
    await assertAbsent(notice, { after: page.locator('[data-label=Rows]', { hasText: /\d/ }) })
  })

export const overview_shows_the_report_of_a_takeover_until_that_is_dismissed = (browser, node) =>
  withConsole(browser, node, async (page) => {
    const report = { summary: 'InfluxDB’s data has arrived with 2 users.', notes: ['task "<b>alarm</b>" is inactive'] }
    const takeover = { report, warning: 'InfluxDB has run again. Run `mv a b`.' }
    await page.route('**/api/v1/takeover', (route) => {
      if (route.request().method() !== 'DELETE') return route.fulfill({ json: takeover })
      takeover.report = null
      return route.continue()
    })
    await reload(page)

    const notice = page.getByRole('region', { name: 'Takeover' })
    await notice.getByText(report.notes[0]).waitFor()
    await assertAccessible(page, 'overview-takeover')

    await notice.getByRole('button', { name: 'Dismiss' }).click()
    await notice.waitFor({ state: 'detached' })
    await page.getByRole('region', { name: 'Outdated copy' }).locator('code', { hasText: 'mv a b' }).waitFor()
  })
