// SQL on the query page.
import { equal } from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { go, isAnswered, reload, withPage } from './browser.mjs'
import { DATABASE, HOSTILE, HOSTS } from './node.mjs'
import { eventually } from './waiting.mjs'

const MEANS = `SELECT toStartOfInterval(time, $interval) AS bucket, host, avg(usage) AS usage
FROM cpu WHERE $time GROUP BY bucket, host ORDER BY bucket, host`

const language = (page) => page.getByLabel('Language')
const open = (page, q) => go(page, 'query', { db: DATABASE, lang: 'sql', q })

export const sql_is_charted_and_kept_in_links_and_history = (browser, node) =>
  withPage(browser, node.url, async (page) => {
    await go(page, 'query', { db: DATABASE })
    await page.getByRole('button', { name: 'cpu', exact: true }).waitFor()
    await language(page).selectOption('sql')
    await page.getByLabel('Statements').fill(MEANS)
    await page.getByRole('button', { name: 'Run' }).click()
    await isAnswered(page)
    await page.getByRole('img', { name: `${HOSTS} lines over time` }).waitFor()
    await eventually(() => page.url(), /lang=sql/)

    await go(page, 'query', { db: DATABASE, q: 'SELECT count(usage) FROM cpu' })
    await page.getByRole('columnheader', { name: 'count' }).waitFor()
    await eventually(() => language(page).inputValue(), 'influxql')
    await page.getByRole('button', { name: 'History' }).click()
    await page.getByRole('dialog').getByText('avg(usage)').click()
    await page.getByRole('columnheader', { name: 'bucket' }).waitFor()

    await go(page, 'query')
    await reload(page)
    await eventually(() => language(page).inputValue(), 'sql')
  })

export const sql_values_are_shown_and_downloaded_exactly = (browser, node) =>
  withPage(browser, node.url, async (page) => {
    await open(page, `SELECT 18446744073709551615 AS n, '${HOSTILE}' AS s`)
    await isAnswered(page)
    for (const name of ['18446744073709551615', HOSTILE]) await page.getByRole('gridcell', { name }).waitFor()
    const button = page.getByRole('button', { name: 'Download CSV' })
    const [download] = await Promise.all([page.waitForEvent('download'), button.click()])
    equal(await readFile(await download.path(), 'utf8'), `"n","s"\n18446744073709551615,"${HOSTILE}"\n`)
  })

export const downloads_protect_formulas_unless_they_are_raw = (browser, node) =>
  withPage(browser, node.url, async (page) => {
    await open(page, "SELECT '=1+1' AS s, -1 AS n")
    await isAnswered(page)
    for (const [name, cell] of [
      ['Download CSV', "'=1+1"],
      ['Raw CSV', '=1+1'],
    ]) {
      const [download] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name }).click()])
      equal(await readFile(await download.path(), 'utf8'), `"s","n"\n"${cell}",-1\n`)
    }
  })

export const a_long_sql_result_is_cut_with_a_note = (browser, node) =>
  withPage(browser, node.url, async (page) => {
    await open(page, 'SELECT number FROM numbers(1000000000000)')
    await isAnswered(page)
    await page.getByText('The first 100,000 rows').waitFor()
  })

export const sql_failures_show_their_cause = (browser, node) =>
  withPage(browser, node.url, async (page) => {
    const fails = async (q, message) => {
      await open(page, q)
      await page.getByRole('alert').filter({ hasText: message }).waitFor()
    }
    await fails('SELECT no_such_column FROM cpu', 'no_such_column')
    await fails(
      "SELECT repeat('x', 500), throwIf(number = 90000) FROM numbers(100000) SETTINGS max_block_size = 1000",
      'incomplete',
    )
    await page.route(/\/api\/v1\/sql/, (route) => route.fulfill({ status: 501, json: { error: 'install the engine' } }))
    await fails('SELECT 1', 'This node cannot run SQL, only InfluxQL: install the engine')
  })
