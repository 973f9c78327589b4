// The Continuous queries page: outcomes of real backfills, and what each user is offered.
import { doesNotMatch, equal, match } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { button, submit } from '../admin.mjs'
import { follow, go } from '../browser.mjs'
import { withConsole } from '../session.mjs'
import { eventually, isSettled } from '../waiting.mjs'

const DB = 'rollup "tests"'
const QUOTED_DB = '"rollup \\"tests\\""'
/** 2024-01-15T00:00:00Z, in seconds. */
const START = 1_705_276_800

const createQuery = (name, target, backfill = '') =>
  `CREATE CONTINUOUS QUERY ${name} ON ${QUOTED_DB} ${backfill} BEGIN SELECT mean(v) AS v INTO ${target} FROM m GROUP BY time(1h) END`

/** Runs a test with a database that has three old points, and a measurement in which `v` is a string. */
async function withDatabase(node, test) {
  await node.query(
    `CREATE DATABASE ${QUOTED_DB}; CREATE RETENTION POLICY short ON ${QUOTED_DB} DURATION 2d REPLICATION 1`,
  )
  try {
    const lines = [0, 1, 2].map((hour) => `m v=${hour} ${START + 3600 * hour}`)
    const body = [...lines, `strings v="text" ${START}`].join('\n')
    await node.send(`/write?${new URLSearchParams({ db: DB, precision: 's' })}`, body)
    await test()
  } finally {
    await node.query(`DROP DATABASE ${QUOTED_DB}`)
  }
}

const row = (page, name) => page.getByRole('row', { name: new RegExp(`^${name} SELECT`) })

async function backfillOutcome(page, name) {
  const cell = row(page, name).locator('[data-label="Backfill"]')
  // An idle node looks for new backfills every `continuous_queries.run_interval`.
  await cell.filter({ hasNotText: /^(none|waiting|running)/ }).waitFor()
  return cell.innerText()
}

export const the_template_of_a_continuous_query_computes_old_points = (browser, node) =>
  withDatabase(node, () =>
    withConsole(browser, node, async (page) => {
      await go(page, 'query', { db: DB })
      await page.getByRole('region', { name: 'Measurements' }).waitFor()
      await go(page, 'continuous')
      await follow(page.getByRole('link', { name: 'New continuous query' }))
      await page.getByText('Click Run to review and confirm it').waitFor()
      const editor = page.getByLabel('Statements')
      await editor.fill((await editor.inputValue()).replace('"measurement"', 'm'))
      await button(page, 'Run').click()
      await submit(page, 'Run')
      await page.getByRole('status').filter({ hasText: 'Done' }).waitFor()
      await go(page, 'continuous')
      match(await backfillOutcome(page, 'hourly'), /3 points/)
    }),
  )

export const backfills_show_whether_their_points_were_written = (browser, node) =>
  withDatabase(node, async () => {
    const targets = { written: 'means', conflict: 'strings', expired: 'short.means' }
    for (const [name, target] of Object.entries(targets)) await node.query(createQuery(name, target, 'BACKFILL'))
    await withConsole(browser, node, async (page) => {
      await go(page, 'continuous')
      match(await backfillOutcome(page, 'written'), /^finished\s+3 points written/)
      const reasons = { conflict: /field type conflict/, expired: /too old for the target's retention policy/ }
      for (const [name, reason] of Object.entries(reasons)) {
        const outcome = await backfillOutcome(page, name)
        match(outcome, /^incomplete/)
        match(outcome, reason)
        doesNotMatch(outcome, /finished|100 %/)
      }
      await assertAccessible(page, 'continuous-backfills')
    })
  })

export const a_run_whose_points_are_rejected_shows_as_failing = (browser, node) =>
  withDatabase(node, async () => {
    await node.query(createQuery('rollup', 'strings'))
    // A real run would have to fall into the right moment. This is how the node reports one.
    const runs = { database: DB, name: 'rollup', state: 'waiting', failures: 0, last_error: 'partial write' }
    await withConsole(browser, node, async (page) => {
      await page.route('**/api/v1/continuous_queries', (route) =>
        route.fulfill({ json: { continuous_queries: [runs] } }),
      )
      await go(page, 'continuous')
      await eventually(
        () => row(page, 'rollup').locator('[data-label="State"]').innerText(),
        /^failing\s+partial write/,
      )
    })
  })

export const the_backfill_form_keeps_its_draft_and_confirmations_name_the_database = (browser, node) =>
  withDatabase(node, async () => {
    await node.query(createQuery('rollup', 'means'))
    await withConsole(browser, node, async (page) => {
      const [period, dialog] = [page.getByLabel('Period before now'), page.getByRole('dialog')]
      await go(page, 'continuous')
      await button(page, 'Backfill rollup').click()
      await period.fill('1d; DROP')
      await eventually(() => period.evaluate((input) => input.checkValidity()), false)
      await period.fill('30d')
      await go(page, 'running')
      await period.waitFor({ state: 'detached' })
      await go(page, 'continuous')
      await eventually(() => period.inputValue(), '30d')
      await assertAccessible(page, 'continuous-backfill-form')

      await period.press('Enter')
      await dialog.getByText(`rollup" ON ${QUOTED_DB} WHERE time >= now() - 30d`).waitFor()
      await dialog.getByText(DB).waitFor()
      await button(dialog, 'Start backfill').click()
      await period.waitFor({ state: 'detached' })
      await row(page, 'rollup').locator('[data-label="Backfill"]').filter({ hasNotText: /^none/ }).waitFor()

      await button(page, 'Drop rollup').click()
      await dialog.getByText(DB).waitFor()
      await button(dialog, 'Drop continuous query').click()
      await row(page, 'rollup').waitFor({ state: 'detached' })
    })
  })

export async function only_writers_are_offered_changes_to_continuous_queries(browser, node) {
  if (!node.user) return 'needs authentication'
  const account = { user: 'rollup_user', password: 'rollup-secret' }
  await withDatabase(node, async () => {
    await node.query(createQuery('rollup', 'means'))
    await node.query(`CREATE USER ${account.user} WITH PASSWORD '${account.password}'`)
    try {
      for (const [privilege, buttonCount] of Object.entries({ READ: 0, ALL: 2 })) {
        await node.query(`GRANT ${privilege} ON ${QUOTED_DB} TO ${account.user}`)
        const test = async (page) => {
          await go(page, 'continuous')
          await page.getByText('Only administrators can see whether the scheduled runs succeed').waitFor()
          await row(page, 'rollup').waitFor()
          await isSettled(page)
          equal(await row(page, 'rollup').getByRole('button').count(), buttonCount)
          equal(await page.getByRole('link', { name: 'New continuous query' }).count(), Math.sign(buttonCount))
          equal(await page.getByRole('alert').count(), 0)
        }
        await withConsole(browser, node, test, { account })
      }
    } finally {
      await node.query(`DROP USER ${account.user}`)
    }
  })
}
