// The pages Storage, Running, Statements, Subscriptions and Iceberg.
import { doesNotMatch, match } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { button } from '../admin.mjs'
import { go, reload } from '../browser.mjs'
import { DATABASE, HOSTILE } from '../node.mjs'
import { withConsole } from '../session.mjs'
import { assertAbsent, eventually, stopSlowPolls } from '../waiting.mjs'

/** Checks that the open confirmation names the database outside its statement, and cancels it. */
async function assertConfirmationNames(page, database) {
  const dialog = page.getByRole('dialog')
  await dialog.locator(':is(p, h2, dd)', { hasText: database }).first().waitFor()
  await button(dialog, 'Cancel').click()
}

async function unflushedRows(node, name) {
  const { databases } = await (await fetch(`${node.url}/api/v1/storage`, { headers: node.headers })).json()
  return databases.find(({ database }) => database === name).policies[0].unflushed_rows
}

export async function storage_counts_rows_before_the_first_flush(browser, node) {
  await node.query('CREATE DATABASE unflushed_tests')
  try {
    await node.send('/write?db=unflushed_tests', 'm v=1 1\nm v=2 2\nm v=3 3')
    await withConsole(browser, node, async (page) => {
      await stopSlowPolls(page)
      await go(page, 'storage')
      const row = page.getByRole('region', { name: 'Retention policies' }).getByRole('row', { name: 'unflushed_tests' })
      await eventually(() => row.locator('[data-label="Rows"]').innerText(), /^3\b/)
      const size = await row.locator('[data-label="Size"]').innerText()
      doesNotMatch(size, /\b0 B|empty/)
      // A periodic flush may have come in between.
      if (await unflushedRows(node, 'unflushed_tests')) match(size, /^not flushed yet\s+.+ in memory$/)
      await assertAccessible(page, 'storage-unflushed')

      await page.route('**/api/v1/storage', (route) => route.abort())
      await button(page, 'Reload').click()
      await assertAbsent(page.getByRole('table'), { after: page.getByRole('alert') })
    })
  } finally {
    await node.query('DROP DATABASE unflushed_tests')
  }
}

const RUNNING_QUERY = {
  columns: ['qid', 'query', 'database', 'duration', 'status', 'user'],
  values: [[7, 'SELECT * FROM texts', DATABASE, '12s', 'running', 'somebody']],
}

async function openRunningQuery(page) {
  await page.route('**/query?*', (route) =>
    route.request().postData() === 'q=SHOW+QUERIES'
      ? route.fulfill({ json: { results: [{ statement_id: 0, series: [RUNNING_QUERY] }] } })
      : route.fallback(),
  )
  await go(page, 'running')
  await page.getByText('SELECT * FROM texts').waitFor()
}

export async function only_administrators_are_offered_to_kill_queries_of_others(browser, node) {
  await withConsole(browser, node, async (page) => {
    await openRunningQuery(page)
    await assertAccessible(page, 'running-query')
    await button(page, 'Kill query 7').click()
    await assertConfirmationNames(page, DATABASE)
  })
  if (!node.user) return
  const account = { user: 'running_reader', password: 'running-secret' }
  await node.query(`CREATE USER ${account.user} WITH PASSWORD '${account.password}'`)
  try {
    await node.query(`GRANT READ ON "${DATABASE}" TO ${account.user}`)
    const test = async (page) => {
      await openRunningQuery(page)
      await assertAbsent(page.getByRole('button', { name: 'Kill' }), { after: page.getByText('SELECT * FROM texts') })
    }
    await withConsole(browser, node, test, { account })
  } finally {
    await node.query(`DROP USER ${account.user}`)
  }
}

export const subscriptions_show_lost_points = (browser, node) =>
  withConsole(browser, node, async (page) => {
    await go(page, 'subscriptions')
    await page.getByText(/Since this node started: .+ delivered/).waitFor()
    await button(page, `Drop ${HOSTILE}`).click()
    await assertConfirmationNames(page, DATABASE)

    const counters = { points: 5, points_lost: 1200, failures: 3 }
    let body = Object.entries(counters)
      .map(([name, value]) => `hyperbytedb_subscription_${name}_total ${value}\n`)
      .join('')
    await page.route('**/metrics', (route) => route.fulfill({ body }))
    await reload(page)
    await page.locator('.bad', { hasText: '1,200 points lost' }).waitFor()
    await assertAccessible(page, 'subscriptions-lost')
    body = ''
    await reload(page)
    await page.getByText('Delivery statistics are unavailable').waitFor()
  })

export const statements_keep_their_order_after_a_visit_to_another_page = (browser, node) =>
  withConsole(browser, node, async (page) => {
    const sorted = page.locator('th[aria-sort]', { hasText: 'Executions' })
    await go(page, 'statements')
    await button(page, 'Executions').click()
    await sorted.waitFor()
    await go(page, 'running')
    await sorted.waitFor({ state: 'detached' })
    await go(page, 'statements')
    await sorted.waitFor()
  })

export const iceberg_shows_that_tables_are_out_of_date = (browser, node) =>
  withConsole(browser, node, async (page) => {
    const status = {
      enabled: true,
      location: '/tables',
      interval_seconds: 3600,
      node_id: 2,
      exporter_node_id: null,
      running_since: null,
      lag_seconds: 20_000,
      last_run: null,
    }
    await page.route('**/api/v1/iceberg', (route) => route.fulfill({ json: status }))
    await go(page, 'iceberg')
    await page.getByText('The tables are out of date').waitFor()
    await page.locator('.bad', { hasText: 'knows of no leader' }).waitFor()
  })
