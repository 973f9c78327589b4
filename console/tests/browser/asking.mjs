// Questions and their answers, with nothing but a keyboard where that is what the test is about.
import { readFile } from 'node:fs/promises'
import { go, isAnswered, withPage } from './browser.mjs'
import { DATABASE, HOSTS, SUBSCRIBER_PASSWORD } from './node.mjs'
import { eventually, isSettled } from './waiting.mjs'

const MEAN = 'SELECT mean("usage") FROM "cpu" WHERE $time GROUP BY time($interval), "host"'

const editor = (page) => page.getByLabel('Statements')
const ask = async (page, q) => {
  await go(page, 'query', { db: DATABASE, q })
  await isAnswered(page)
}

export const a_keyboard_is_enough = (browser, node) =>
  withPage(browser, node.url, async (page) => {
    await go(page, 'query', { db: DATABASE })
    await editor(page).focus()
    const choose = async (typed, choice) => {
      await page.keyboard.type(typed)
      await page.getByRole('option', { name: choice, exact: true }).waitFor()
      await page.keyboard.press('Tab')
    }
    await choose('SELECT mean(usa', '"usage"')
    await choose(') FROM cp', '"cpu"')
    await choose(" WHERE host = 'web-3", "'web-3'")
    await page.keyboard.press('Control+Enter')
    await isAnswered(page)
    await page.getByRole('grid').focus()
    await page.keyboard.press('Enter')
    await page.getByRole('dialog').getByText('mean').waitFor()
    await page.keyboard.press('Escape')
    await page.getByRole('dialog').waitFor({ state: 'detached' })
    const hasFocus = () => page.getByRole('grid').evaluate((grid) => grid === document.activeElement)
    await eventually(hasFocus, true, 'the focus is lost with the dialog')
  })

export const a_chart_sets_the_range = (browser, node) =>
  withPage(browser, node.url, async (page) => {
    await ask(page, MEAN)
    const { x, y, width } = await page.locator('.u-over').boundingBox()
    await page.mouse.move(x + width / 4, y + 50)
    await page.mouse.down()
    await page.mouse.move(x + width / 2, y + 50)
    await page.mouse.up()
    await page.waitForURL(/range=\d+-\d+/)
    await isAnswered(page)
    await page.locator('.u-over').dblclick()
    await page.waitForURL((url) => !url.hash.includes('range='))
  })

export const an_answer_can_be_kept = (browser, node) =>
  withPage(browser, node.url, async (page) => {
    await ask(page, 'SELECT last(usage) FROM cpu GROUP BY host')
    for (const [name, count] of [
      ['Download CSV', HOSTS + 1],
      ['JSON', 1],
    ]) {
      const [download] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name }).click()])
      const lines = (await readFile(await download.path(), 'utf8')).trim().split('\n')
      if (lines.length !== count) throw new Error(`${name}: ${lines.length} lines instead of ${count}`)
    }
    await page.getByRole('button', { name: 'Explain' }).click()
    await page
      .getByRole('grid')
      .getByText('EXPLAIN ANALYZE')
      .or(page.getByRole('grid').getByText('total_time'))
      .first()
      .waitFor()
    await page.getByRole('button', { name: 'History' }).click()
    await page.getByRole('dialog').getByText('last(usage)').click()
    await page.getByRole('grid').getByText('web-1').waitFor()
  })

export const a_change_asks_first = (browser, node) =>
  withPage(browser, node.url, async (page) => {
    const drop = 'DROP MEASUREMENT "cpu"'
    await go(page, 'query', { db: DATABASE, q: drop })
    await page.getByRole('button', { name: 'Run' }).click()
    await page.getByRole('dialog').getByText(drop).waitFor()
    await page.keyboard.press('Escape')
    await ask(page, 'SELECT count(usage) FROM cpu')
  })

export const the_password_of_a_subscription_is_not_shown = (browser, node) =>
  withPage(browser, node.url, async (page) => {
    for (const [name, parameters] of [['subscriptions'], ['query', { q: 'SHOW SUBSCRIPTIONS' }]]) {
      await go(page, name, parameters)
      if (parameters) await isAnswered(page)
      await page.getByText('@127.0.0.1').first().waitFor()
      await isSettled(page)
      if ((await page.content()).includes(SUBSCRIBER_PASSWORD)) throw new Error(`${name} shows the password`)
    }
  })

/** A query whose answer nobody reads goes on until somebody ends it. */
export const a_query_can_be_killed = (browser, node) =>
  withPage(browser, node.url, async (page) => {
    const text = 'SELECT * FROM texts'
    // Compressed, it might fit into the buffers on its way.
    const headers = { 'Accept-Encoding': 'identity' }
    // Node closes the connection of an answer that it collects as garbage, so this one is held until the end.
    const answer = await fetch(`${node.url}/query?${new URLSearchParams({ db: DATABASE, q: text })}`, { headers })
    await go(page, 'running')
    const row = page.getByRole('row').filter({ hasText: text })
    await row.getByRole('button').click()
    await page.getByRole('dialog').getByRole('button', { name: 'Kill' }).click()
    await row.waitFor({ state: 'detached' })
    // The node may have broken the answer off already.
    await answer.body.cancel().catch(() => {})
  })

export const a_query_can_be_stopped = (browser, node) =>
  withPage(browser, node.url, async (page) => {
    await page.route(/\/query\?.*chunked/, () => {})
    await go(page, 'query', { db: DATABASE, q: 'SELECT * FROM cpu' })
    await page.getByRole('button', { name: 'Stop' }).click()
    await page.getByText('Stopped').waitFor()
  })
