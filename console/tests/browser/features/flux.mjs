// Flux on the query page.
import { deepEqual, equal } from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { button } from '../admin.mjs'
import { go, isAnswered } from '../browser.mjs'
import { DB, editor, nanoseconds, setting, tableRows, tree, withExplorer, write } from '../exploring.mjs'
import { eventually, isSettled } from '../waiting.mjs'

const BUCKET = JSON.stringify(DB)
const ALL = `from(bucket: ${BUCKET}) |> range(start: v.timeRangeStart, stop: v.timeRangeStop)`

/** Two hosts, of which the first in the order of series has the latest point. */
function fill(node) {
  const minute = 60_000 * (Math.floor(Date.now() / 60_000) - 10)
  const point = (host, value, seconds) =>
    `m,host=${host} v=${value},s="=${value}" ${nanoseconds(minute + 1000 * seconds)}`
  return () => write(node, [point('a', 1, 30), point('b', 3, 0), point('a', 5, 90), point('b', 9, 60)])
}

async function column(page, name) {
  const names = await page.getByRole('columnheader').allTextContents()
  const rows = await tableRows(page)
  // The chart's legend has headers too, and the table has one for the rows' numbers.
  return rows.map((row) => row.at(names.lastIndexOf(name) - names.length))
}

export const the_tree_builds_flux_that_is_charted_and_kept_in_links = (browser, node) =>
  withExplorer(browser, node, fill(node), async (page) => {
    await setting(page, 'Language').selectOption('flux')
    await button(tree(page), 'm').click()
    await page.getByRole('img', { name: '2 lines over time' }).waitFor()
    await eventually(() => editor(page).inputValue(), /aggregateWindow\(every: v.windowPeriod, fn: mean/)
    await eventually(() => page.url(), /lang=flux/)
    await button(tree(page), 'Group by host').click()
    await setting(page, 'Interval').selectOption('1m')
    await eventually(() => column(page, '_value'), ['2', '7'])
    await setting(page, 'Function').selectOption('last')
    await eventually(() => column(page, '_value'), ['1', '5'])
    await setting(page, 'Function').selectOption('median')
    await tree(page).getByRole('checkbox', { name: 's string' }).check()
    for (const name of ['median', 'last']) await page.getByRole('heading', { name }).waitFor()
  })

export const flux_errors_are_shown_and_results_are_downloaded = (browser, node) =>
  withExplorer(browser, node, fill(node), async (page) => {
    await go(page, 'query', { db: DB, lang: 'flux', q: `${ALL} |> nope()` })
    await page.getByRole('alert').filter({ hasText: 'nope' }).waitFor()
    await eventually(() => page.locator('.error-marker').textContent(), 'nope')

    const q = `${ALL} |> filter(fn: (r) => r._field == "s" and r.host == "a") |> keep(columns: ["_value"])`
    await go(page, 'query', { db: DB, lang: 'flux', q })
    await isAnswered(page)
    const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'Download CSV').click()])
    const lines = (await readFile(await download.path(), 'utf8')).split('\r\n')
    deepEqual(lines.slice(3), [',result,table,_value', ",,0,'=1", ",,0,'=5", '', ''])
  })

export const flux_writes_only_after_confirmation = (browser, node) =>
  withExplorer(browser, node, fill(node), async (page) => {
    const count = async () => {
      const { results } = await node.query(`SELECT count(v) FROM ${BUCKET}.rollup.m`)
      return results[0].series?.[0].values[0][1]
    }
    await go(page, 'query', { db: DB, lang: 'flux', q: `${ALL} |> to(bucket: ${JSON.stringify(`${DB}/rollup`)})` })
    await page.getByText('Click Run to review and confirm it').waitFor()
    await button(page, 'Run').click()
    await page.getByRole('dialog').getByText('This script writes points.').waitFor()
    await isSettled(page)
    equal(await count(), undefined)
    await button(page.getByRole('dialog'), 'Run').click()
    await isAnswered(page)
    equal(await count(), 4)
  })

export function all_time_in_flux_is_the_time_of_the_points_in_the_buckets_that_are_read(browser, node) {
  // The last point is at a round time, where a stop at that time would leave it out.
  const fillYears = async () => {
    await write(node, [`m v=1 ${nanoseconds(Date.UTC(2001, 0, 1))}`, `m v=2 ${nanoseconds(Date.UTC(2001, 0, 2))}`])
    await write(node, [`m v=4 ${nanoseconds(Date.UTC(2101, 0, 1))}`], 'rollup')
  }
  return withExplorer(browser, node, fillYears, async (page) => {
    const open = (q) => go(page, 'query', { db: DB, lang: 'flux', range: 'all', q })
    await setting(page, 'Time zone').selectOption('utc')
    await open(`${ALL} |> aggregateWindow(every: v.windowPeriod, fn: mean)`)
    await page.getByRole('status').getByText('361 rows').waitFor()
    await page.getByRole('img', { name: 'over time' }).waitFor()
    equal(await setting(page, 'Time range').inputValue(), 'all')

    const rollup = ALL.replace(BUCKET, JSON.stringify(`${DB}/rollup`))
    await open(`union(tables: [${ALL}, ${rollup}]) |> group() |> sum()`)
    await eventually(() => column(page, '_value'), ['7'])
    await open(`${ALL.replace(BUCKET, `${BUCKET} + "/rollup"`)} |> sum()`)
    await eventually(() => column(page, '_value'), ['4'])

    await open(`${ALL} |> aggregateWindow(every: v.windowPeriod, fn: x)`)
    await eventually(() => page.locator('.error-marker').allTextContents(), ['x'])
    await open(ALL.replace(BUCKET, '"missing"'))
    await page.getByRole('alert').getByText('missing').waitFor()
  })
}
