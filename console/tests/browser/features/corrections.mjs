// Removing readings from a chart, the undo, and the command for a DELETE by value.
import { deepEqual, equal } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { button, field, quote, submit } from '../admin.mjs'
import { go, goBack, isAnswered } from '../browser.mjs'
import { DB, editor, nanoseconds, tableRows, withExplorer, write } from '../exploring.mjs'
import { HOSTILE } from '../node.mjs'
import { withConsole } from '../session.mjs'
import { assertAbsent, eventually, isSettled } from '../waiting.mjs'

const MINUTE_MS = 60_000
const ROOM = HOSTILE.replace(/[ =]/g, '\\$&')
const NOW = Date.now()

/** The last digits are beyond what a number of JavaScript keeps. */
const minutesAgo = (minutes) => BigInt(nanoseconds(NOW - minutes * MINUTE_MS)) + 123_457n

const picker = (page) => page.getByRole('dialog', { name: 'Remove readings' })
const notice = (page, text) => page.getByRole('region', { name: 'Removal' }).filter({ hasText: text })
const tick = (page, value) => picker(page).getByRole('rowheader').getByText(value, { exact: true }).click()
const listedValues = (page) => picker(page).getByRole('rowheader').allTextContents()

const get = (node, path, parameters) =>
  fetch(`${node.url}${path}?${new URLSearchParams({ db: DB, ...parameters })}`, { headers: node.headers })

/** All points of a policy as sorted lines. Exports ignore mappings, and keep all digits. */
async function stored(node, rp = 'autogen') {
  const text = await (await get(node, '/api/v1/export', { rp, lponly: 'true' })).text()
  return text.trim().split('\n').sort()
}

async function review(page) {
  await button(page, 'Review…').click()
  const lead = await page.getByText('This removes only').textContent()
  equal(lead.includes('Roll-ups'), false)
}

async function openPicker(page, query) {
  await go(page, 'query', { db: DB, range: '6h', ...query })
  await eventually(() => editor(page).inputValue(), query.q)
  await button(page, 'Remove readings…').click()
}

/** Clicks within the page, which is much faster than a hundred real clicks. */
async function tickAll(page) {
  await picker(page).getByRole('region', { name: 'Readings' }).waitFor()
  await picker(page)
    .locator('input')
    .evaluateAll(async (boxes) => {
      for (const box of boxes) {
        box.click()
        await new Promise((resolve) => setTimeout(resolve))
      }
    })
}

async function undo(page, action) {
  await button(page, 'Undo').click()
  await submit(page, action)
}

export function spikes_are_removed_from_a_chart_and_restored_with_all_their_digits(browser, node) {
  const good = [10, 70, 130, 190].map((minutes) => `air,room=hall n=22i ${minutesAgo(minutes)}`)
  const spikes = [
    `air,room=${ROOM} n=9007199254740993i,t=1.5 ${minutesAgo(100)}`,
    `air n=85i ${minutesAgo(100)}`,
    `air,room=hall n=84i ${minutesAgo(50) + 1n}`,
    `air,room=hall n=83i ${minutesAgo(50) + 2n}`,
  ]
  const notCharted = [`air,room=oven n=250i ${minutesAgo(5)}`, `air,room=hall n=99i ${minutesAgo(999)}`]
  const fill = () => write(node, [...good, ...spikes, ...notCharted])

  return withExplorer(browser, node, fill, async (page) => {
    const spikesInResult = async () => (await tableRows(page)).map((row) => row.at(-1)).filter((n) => n > 30)
    await openPicker(page, { q: "SELECT max(n) FROM air WHERE $time AND room != 'oven' GROUP BY time(1m) fill(none)" })
    const values = ['9007199254740993i', '85i', '84i', '83i']
    await eventually(async () => (await listedValues(page)).slice(0, 5), [...values, '22i'])
    for (const value of values) await tick(page, value)
    await assertAccessible(page, 'remove-readings')

    await write(node, [`air,room=hall n=24i ${minutesAgo(50) + 1n}`])
    await node.send(
      `/query?${new URLSearchParams({ db: DB })}`,
      new URLSearchParams({ q: `DELETE FROM air WHERE time = ${minutesAgo(50) + 2n}` }),
    )
    await review(page)
    await assertAccessible(page, 'remove-readings-review')
    await submit(page, 'Remove 4 readings')
    await notice(page, /Removed 2 readings.*1 reading that somebody has overwritten.*1 .* no longer had/).waitFor()
    await isSettled(page)
    await eventually(async () => (await tableRows(page)).length > 0, true)
    await eventually(spikesInResult, [])
    await assertAccessible(page, 'remove-readings-done')

    const others = [...good, ...notCharted, `air,room=hall n=24i ${minutesAgo(50) + 1n}`]
    deepEqual(await stored(node), [...others, `air,room=${ROOM} t=1.5 ${minutesAgo(100)}`].sort())

    await write(node, [`air n=23i ${minutesAgo(100)}`])
    await undo(page, 'Restore 2 readings')
    await notice(page, /Restored 1 reading.*Skipped 1 reading that somebody has overwritten/).waitFor()
    await eventually(spikesInResult, ['9007199254740993'])
    deepEqual(await stored(node), [...others, spikes[0], `air n=23i ${minutesAgo(100)}`].sort())
    await assertAbsent(button(page, 'Undo'), { after: notice(page, 'Restored 1 reading') })
  })
}

export function removal_follows_the_charts_mapping_and_can_be_undone_after_a_lost_response(browser, node) {
  const pointsFrom = (minutes, length) => Array.from({ length }, (_, index) => `air t=0 ${minutesAgo(minutes + index)}`)
  const [newest, recent, old] = [pointsFrom(1, 5), pointsFrom(10, 10), pointsFrom(200, 90)]
  const points = [...newest, ...recent, ...old].sort()
  const fill = async () => {
    await write(node, points)
    await write(node, points, 'rollup')
    const [{ bucketID }] = (await (await get(node, '/api/v2/dbrps', { rp: 'rollup' })).json()).content
    await node.send('/api/v2/dbrps', JSON.stringify({ bucketID, database: DB, retention_policy: 'autogen' }))
  }

  return withExplorer(browser, node, fill, async (page) => {
    const range = 'range(start: v.timeRangeStart)'
    const q = `from(bucket: ${quote(DB)}) |> ${range} |> filter(fn: (r) => r._measurement == "air")`
    await openPicker(page, { lang: 'flux', q })
    await picker(page).getByText('because a mapping leads that name').waitFor()
    await submit(page, 'Close')

    await openPicker(page, { q: 'SELECT t FROM air WHERE $time' })
    await picker(page).getByText(`${DB} (retention policy rollup)`).waitFor()
    await field(picker(page), 'List').selectOption('oldest')
    await tickAll(page)
    await field(picker(page), 'List').selectOption('newest')
    await eventually(() => picker(page).locator('input:disabled').count(), newest.length)

    const isStep = (url) => url.pathname.endsWith('/correct') && !url.searchParams.has('lookup')
    const loseResponse = async (route) => {
      await route.fetch()
      await route.abort()
    }
    await page.route(isStep, loseResponse, { times: 1 })
    await review(page)
    await submit(page, 'Remove 100 readings')
    await notice(page, 'It is not known whether the node has removed 100 readings').waitFor()
    deepEqual([await stored(node), await stored(node, 'rollup')], [points, newest.sort()])

    await go(page, 'schema')
    await goBack(page)
    await node.query(`ALTER RETENTION POLICY rollup ON ${quote(DB)} DURATION 3h SHARD DURATION 1h`)
    await undo(page, 'Restore 100 readings')
    await notice(page, /Restored 10 readings.*Skipped 90 readings that the retention policy/).waitFor()
    deepEqual([await stored(node), await stored(node, 'rollup')], [points, [...newest, ...recent].sort()])
  })
}

export function refused_delete_names_the_command_and_only_administrators_can_remove_readings(browser, node) {
  const fill = () => write(node, [`air t=20 ${minutesAgo(2)}`, `air t=85 ${minutesAgo(1)}`])

  return withExplorer(browser, node, fill, async (page) => {
    await editor(page).fill("DELETE FROM air WHERE t = 85 AND room = ''")
    await button(page, 'Run').click()
    await submit(page, 'Run')
    const user = node.user && ` --user '${node.user}'`
    const statement = "'DELETE FROM air WHERE t = 85 AND room = '\\'''\\'''"
    const command = `hyperbytedb correct --url '${node.url}'${user} --db '${DB}' ${statement}`
    await eventually(() => page.locator('.command code').textContent(), command)
    await assertAccessible(page, 'delete-by-value')
    if (!node.user) return

    const account = { user: 'owner', password: 'secret' }
    await node.query(`CREATE USER owner WITH PASSWORD 'secret'; GRANT ALL ON ${quote(DB)} TO owner`)
    const seesNoButton = async (ownersPage) => {
      await go(ownersPage, 'query', { db: DB, q: 'SELECT t FROM air' })
      await isAnswered(ownersPage)
      await assertAbsent(button(ownersPage, 'Remove readings…'), { after: button(ownersPage, 'Download CSV') })
    }
    await withConsole(browser, node, seesNoButton, { account }).finally(() => node.query('DROP USER owner'))
  })
}
