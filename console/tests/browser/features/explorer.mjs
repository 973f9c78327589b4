// The query page: finding data, time ranges, drafts, error markers, the history and saved queries.
import { equal, ok } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { button, field, submit } from '../admin.mjs'
import { follow, go, goBack, isAnswered, reload, visit } from '../browser.mjs'
import { cellOf, withDashboards } from '../dashboard-page.mjs'
import { DB, editor, nanoseconds, setting, tableRows, tree, withExplorer, write } from '../exploring.mjs'
import { DATABASE } from '../node.mjs'
import { signIn } from '../session.mjs'
import { eventually, isSettled, stopSlowPolls } from '../waiting.mjs'

const STREAMED_QUERY = /\/query\?.*chunked/
const OSLO = { timezoneId: 'Europe/Oslo' }
const hourly = (name) => [10, 11, 12].map((hour) => `${name} v=${hour} ${nanoseconds(Date.UTC(2020, 0, 31, hour))}`)
const values = async (page) => (await tableRows(page)).map((row) => row.at(-1))
const dialog = (page) => page.getByRole('dialog')

function deferred() {
  const parts = {}
  parts.promise = new Promise((resolve) => {
    parts.resolve = resolve
  })
  return parts
}

async function run(page, text) {
  await editor(page).fill(text)
  await button(page, 'Run').click()
}

export const old_points_and_other_policies_are_found = (browser, node) => {
  const recent = [1, 2].map((minutes) => `recent v=${minutes} ${nanoseconds(Date.now() - minutes * 60_000)}`)
  const fill = () => Promise.all([write(node, hourly('hourly'), 'rollup'), write(node, recent)])
  return withExplorer(browser, node, fill, async (page) => {
    await button(tree(page), 'hourly rollup').click()
    await eventually(() => values(page), ['10', '11', '12'])
    await page.getByText('The time range was changed').waitFor()
    await tree(page).getByRole('checkbox', { name: 'v float' }).waitFor()
    await assertAccessible(page, 'query-tree')
    await button(tree(page), 'recent').click()
    await eventually(() => values(page), ['2', '1'])
    await eventually(() => setting(page, 'Time range').inputValue(), '1h')
    await goBack(page)
    await eventually(() => values(page), ['10', '11', '12'])

    await go(page, 'query', { db: DB, q: 'SELECT v FROM hourly WHERE $time' })
    await button(page, 'Use this policy').click()
    await button(page, 'Show this range').click()
    await eventually(() => values(page), ['10', '11', '12'])
    await go(page, 'query', { db: DB, measurement: 'missing' })
    await page.getByRole('alert').getByText('has no measurement “missing”').waitFor()
    await goBack(page)
    await eventually(() => values(page), ['10', '11', '12'])
    // This link names no database, and its selection is incomplete.
    const selection = {
      measurement: 'm',
      fields: [{ name: 'v', type: 'float' }],
      filters: [],
      groupBy: [],
      function: 'sum',
      interval: '1d',
      timeZone: 'UTC',
    }
    await go(page, 'query', { q: 'SELECT sum(v) FROM recent', selection: JSON.stringify(selection) })
    await eventually(() => values(page), ['3'])
  })
}

export const results_match_the_settings_and_hints_name_the_cause = (browser, node) => {
  const point = (fields, minutes) => `m ${fields} ${nanoseconds(Date.now() + minutes * 60_000)}`
  const fill = () => write(node, [point('a=1', -9000), point('z=2', -40), point('z=3', -2), point('z=4', 3000)])
  return withExplorer(browser, node, fill, async (page) => {
    // The field `a` is no longer written, and the last point lies in the future.
    await button(tree(page), 'm').click()
    await eventually(() => values(page), ['2', '3'])
    await setting(page, 'Time range').selectOption('all')
    await eventually(async () => (await values(page)).at(-1), '4')

    await setting(page, 'Time range').selectOption('1h')
    await run(page, 'SELECT count(z) FROM m WHERE $time')
    await eventually(() => values(page), ['2'])
    await editor(page).fill('SELECT misspelt FROM m WHERE $time')
    await setting(page, 'Time range').selectOption('15m')
    await eventually(() => values(page), ['1'])
    await page.getByText('the text was edited since').waitFor()
    await button(page, 'Run').click()
    await page.getByText('Check its field names').waitFor()

    await go(page, 'query', { db: DB, measurement: 'm', field: 'a', range: 'all' })
    await eventually(() => values(page), ['1'])
    if (!node.user) return
    await button(page, 'Sign out').click()
    await signIn(page, node)
    await follow(page.getByRole('navigation').getByRole('link', { name: 'Query', exact: true }))
    await isSettled(page)
    equal(await editor(page).inputValue(), '')
  })
}

export const typed_ranges_and_the_table_follow_the_time_zone = (browser, node) => {
  const test = async (page) => {
    await run(page, 'SELECT v FROM m WHERE $time')
    const enter = async (from, to) => {
      await dialog(page).getByLabel('From').fill(from)
      await dialog(page).getByLabel('To').fill(to)
      await button(dialog(page), 'Apply').click()
    }
    await setting(page, 'Time range').selectOption('custom')
    await enter('2020-02-30', 'now')
    await dialog(page).getByRole('alert').getByText('does not exist').waitFor()
    await enter('2020-01-31 12:00', '2020-01-31 13:00')
    await eventually(() => tableRows(page), [['2020-01-31T12:00:00+01:00', '11']])
    await setting(page, 'Time zone').selectOption('utc')
    await eventually(() => tableRows(page), [['2020-01-31T11:00:00Z', '11']])
    await reload(page)
    await setting(page, 'Time range').selectOption('custom')
    await eventually(() => dialog(page).getByLabel('From').inputValue(), '2020-01-31 11:00')
    await enter('2020-01-31 12:00', 'now')
    await eventually(() => tableRows(page), [['2020-01-31T12:00:00Z', '12']])
  }
  return withExplorer(browser, node, () => write(node, hourly('m')), test, OSLO)
}

export const refresh_repeats_the_shown_statement_and_reports_a_failure = (browser, node) => {
  const test = async (page) => {
    await go(page, 'query', { db: DB, refresh: '1', q: 'SELECT count(v) FROM m' })
    await eventually(() => values(page), ['3'])
    await editor(page).fill('DROP MEASUREMENT m')
    await write(node, ['m v=1'])
    await eventually(() => values(page), ['4'])
    equal(await editor(page).inputValue(), 'DROP MEASUREMENT m')
    await page.route(STREAMED_QUERY, (route) => route.abort())
    await page.getByRole('status').getByText('Failed').waitFor()
    await page.unroute(STREAMED_QUERY)
    await eventually(() => values(page), ['4'])
  }
  return withExplorer(browser, node, () => write(node, hourly('m')), test)
}

export const errors_are_marked_in_the_editor = (browser, node) => {
  const test = async (page) => {
    for (const [lang, q, marked] of [
      ['influxql', 'SELECT v FROM "ü😀" WHERE $time GRUOP BY host', 'GRUOP'],
      ['influxql', "SHOW DATABASES;\nSELECT v FROM m WHERE $time\nLIMIT'ten'", "'ten'"],
      ['influxql', 'SELECT v FROM m WHERE ', 'WHERE'],
      ['influxql', 'SELECT avg(v) FROM m WHERE $time', 'avg'],
      ['sql', "SELECT 'üüü😀', v FROM m WHERE $time ORDER zzz", 'zzz'],
      ['sql', 'SELECT v, nope FROM m WHERE $time', 'nope'],
    ]) {
      await go(page, 'query', { db: DB, lang, q })
      await eventually(() => page.locator('.error-marker').allTextContents(), [marked], q)
    }
    await assertAccessible(page, 'query-error')
    await editor(page).fill('SELECT v FROM m')
    await page.locator('.error-marker').waitFor({ state: 'detached' })
  }
  return withExplorer(browser, node, () => write(node, hourly('m')), test)
}

export const a_warning_of_the_node_is_shown_with_the_result = (browser, node) => {
  const test = async (page) => {
    await page.route(/\/query\?.*chunked/, async (route) => {
      const response = await route.fetch()
      const warning = '"statement_id":0,"messages":[{"level":"warning","text":"mind the gap"}]'
      await route.fulfill({ response, body: (await response.text()).replace('"statement_id":0', warning) })
    })
    await run(page, "SELECT v FROM m WHERE time >= '2020-01-31' AND time < '2020-02-01'")
    await page.getByText('mind the gap').waitFor()

    await button(page, 'Add to dashboard…').click()
    await field(page, 'Name of the cell').fill('use')
    await field(page, 'Name of the new dashboard').fill('Meters')
    await submit(page, 'Add')
    await cellOf(page, 'use').getByText('mind the gap').waitFor()
  }
  return withDashboards(node, () => withExplorer(browser, node, () => write(node, hourly('m')), test))
}

export const typed_text_survives_other_pages_and_clicks_in_the_tree = (browser, node) => {
  const test = async (page) => {
    await stopSlowPolls(page)
    await run(page, 'SELECT v FROM m')
    await isAnswered(page)
    const draft = 'DROP MEASUREMENT m -- unfinished'
    await editor(page).fill(draft)
    const open = (name) => follow(page.getByRole('navigation').getByRole('link', { name, exact: true }))
    for (const comeBack of [() => goBack(page), () => open('Query')]) {
      await open('Schema')
      await editor(page).waitFor({ state: 'detached' })
      await comeBack()
      await eventually(() => values(page), ['10', '11', '12'])
      equal(await editor(page).inputValue(), draft)
    }
    await button(tree(page), 'm').click()
    await eventually(async () => /mean/.test(await editor(page).inputValue()), true)
    await button(page, 'History').click()
    await dialog(page).getByText(draft).click()
    await page.getByText('Click Run to review and confirm it').waitFor()
    await button(page, 'Run').click()
    await dialog(page).getByText(`the database “${DB}”. Points may be deleted in all retention policies`).waitFor()
    // A confirmed change goes on, and its outcome is shown, even if the user moves on to something else.
    const { promise: request, resolve } = deferred()
    await page.route(/read_only=false/, resolve)
    await button(dialog(page), 'Run').click()
    const held = await request
    await run(page, 'SHOW DATABASES')
    await isAnswered(page)
    await held.continue()
    await page.getByRole('status').getByText('Done').waitFor()
    await button(tree(page), 'm').waitFor({ state: 'detached' })
  }
  return withExplorer(browser, node, () => write(node, hourly('m')), test)
}

export const history_keeps_only_the_latest_hundred_statements = (browser, node) => {
  const test = async (page) => {
    // Without results, the page has no chart to draw for each statement.
    const statements = Array.from({ length: 101 }, (_, index) => `SHOW TAG KEYS LIMIT ${index + 1};`)
    for (const q of statements) {
      await go(page, 'query', { db: DB, q })
      await eventually(() => page.evaluate((q) => JSON.stringify(localStorage).includes(q), q), true, q)
    }
    await button(page, 'History').click()
    await eventually(() => dialog(page).locator('code').allTextContents(), statements.slice(1).reverse())
  }
  return withExplorer(browser, node, () => write(node, hourly('m')), test)
}

export const history_and_saved_queries_outlive_the_tab_without_passwords = (browser, node) => {
  const test = async (first) => {
    await run(first, "CREATE USER x WITH PASWORD 'hunter2'")
    await first.getByRole('alert').waitFor()
    await button(first, 'Saved').click()
    await dialog(first).getByLabel('Name').fill('<b>all</b>')
    await button(dialog(first), 'Save').click()
    await dialog(first).getByRole('alert').getByText('password').waitFor()
    await first.keyboard.press('Escape')
    await run(first, 'SELECT max(v) FROM m')
    await isAnswered(first)
    await button(first, 'Saved').click()
    await dialog(first).getByLabel('Name').fill('<b>all</b>')
    await button(dialog(first), 'Save').click()
    await assertAccessible(first, 'query-saved')
    const stored = await first.evaluate(() => JSON.stringify(localStorage))
    ok(stored.includes('max(v)') && !stored.includes('hunter2'), stored)

    const page = await first.context().newPage()
    await first.close()
    await visit(page, `${node.url}/console/#/query`)
    if (node.user) await signIn(page, node)
    await button(page, 'History').click()
    await eventually(() => dialog(page).locator('code').allTextContents(), ['SELECT max(v) FROM m'])
    await button(dialog(page), 'Clear history').click()
    await page.keyboard.press('Escape')
    await button(page, 'Saved').click()
    await dialog(page).getByText('<b>all</b>').click()
    await eventually(() => values(page), ['12'])

    await page.evaluate(() => {
      Storage.prototype.setItem = () => {
        throw new DOMException('full', 'QuotaExceededError')
      }
    })
    await button(page, 'Saved').click()
    await button(dialog(page), 'Delete <b>all</b>').click()
    await eventually(() => dialog(page).getByRole('alert').textContent(), /storage is full/)
  }
  return withExplorer(browser, node, () => write(node, hourly('m')), test)
}

export const chosen_database_reaches_the_next_page_without_waiting_for_a_frame = (browser, node) => {
  const test = async (page) => {
    await isSettled(page)
    // This stops the page's frames and timers. The clock can only pause at a time that is still to come.
    await page.clock.pauseAt(Date.now() + 3_600_000)
    await setting(page, 'Database').selectOption(DATABASE)
    await page.getByRole('navigation').getByRole('link', { name: 'Schema', exact: true }).click()
    await editor(page).waitFor({ state: 'detached' })
    equal(await setting(page, 'Database').inputValue(), DATABASE)
  }
  return withExplorer(browser, node, () => write(node, hourly('m')), test)
}
