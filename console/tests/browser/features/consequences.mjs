// A dialog names what else its change breaks, and the node's warnings stay on the page.
import { equal } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { button, field, submit } from '../admin.mjs'
import { go } from '../browser.mjs'
import { HOSTILE } from '../node.mjs'
import { withConsole } from '../session.mjs'

const HOME = 'consequences'

/** Runs a test while the admin `bob` has a sensor's token, and an alert that runs with that user's rights. */
async function withSensor(browser, node, test) {
  await node.query(`CREATE DATABASE ${HOME}; CREATE USER bob WITH PASSWORD 'pw' WITH ALL PRIVILEGES`)
  await node.send(`/write?db=${HOME}`, 'air v=1 1')
  const permissions = [{ action: 'write', resource: { type: 'buckets', name: `${HOME}/autogen` } }]
  const token = await node.send(
    '/api/v2/authorizations',
    JSON.stringify({ description: HOSTILE, user: 'bob', permissions }),
  )
  const flux = `option task = {name: "freezer", every: 100y}\nfrom(bucket: "${HOME}") |> range(start: -1h)`
  const task = await fetch(`${node.url}/api/v2/tasks`, {
    method: 'POST',
    headers: { Authorization: `Basic ${btoa('bob:pw')}` },
    body: JSON.stringify({ flux }),
  }).then((response) => response.json())

  const headers = { Authorization: `Token ${token.token}`, 'User-Agent': 'cut-off-sensor' }
  const sendPoint = () => fetch(`${node.url}/api/v2/write?bucket=${HOME}`, { method: 'POST', headers, body: 'air v=2' })
  await withConsole(browser, node, (page) => test(page, sendPoint)).finally(async () => {
    await fetch(node.url + task.links.self, { method: 'DELETE', headers: node.headers })
    await node.query(`DROP DATABASE ${HOME}`)
    await node.query('DROP USER bob').catch(() => {})
  })
}

const lastWarnings = (page) => page.getByRole('region', { name: 'Warnings about the last changes' })

export async function demoting_or_dropping_a_user_names_its_tokens_and_alerts_before_and_after(browser, node) {
  if (!node.user) return 'needs authentication'

  await withSensor(browser, node, async (page, sendPoint) => {
    const dialog = page.getByRole('dialog')
    await go(page, 'users')
    await button(page, 'Privileges of bob').click()
    await dialog.getByRole('checkbox').uncheck()
    for (const name of [HOSTILE, '"freezer"']) await dialog.getByText(name).waitFor()
    await submit(page, 'Change privileges')
    await lastWarnings(page).getByText(HOSTILE).waitFor()
    await assertAccessible(page, 'last-warnings')
    await button(page, 'Dismiss').click()

    equal((await sendPoint()).status, 403)
    await go(page, 'tokens')
    await page.getByRole('row', { name: HOSTILE }).getByText('bob lacks some of its rights').waitFor()
    await go(page, 'clients')
    await page.getByText('no more than its user "bob"').waitFor()

    await go(page, 'users')
    await button(page, 'Drop user bob').click()
    for (const text of [/tokens are deleted/, '"freezer"']) await dialog.getByText(text).waitFor()
  })
}

export async function warnings_outlast_a_later_change_until_they_are_dismissed(browser, node) {
  if (!node.user) return 'needs authentication'

  await withSensor(browser, node, async (page) => {
    const dialog = page.getByRole('dialog')
    await go(page, 'schema', { db: HOME })
    await button(page, 'Alter policy autogen').click()
    await field(dialog, 'Duration').fill('7d')
    await submit(page, 'Alter policy')
    await lastWarnings(page).getByText('stay on disk until').waitFor()

    await button(page, 'New retention policy…').click()
    await field(dialog, 'Name').fill('year')
    await submit(page, 'Create policy')
    await button(page, 'Alter policy year').waitFor()
    await lastWarnings(page).getByText('stay on disk until').waitFor()

    await button(page, 'Dismiss').click()
    await lastWarnings(page).waitFor({ state: 'detached' })
  })
}

export async function warning_names_its_statement_and_goes_with_the_next_change_of_its_object(browser, node) {
  if (!node.user) return 'needs authentication'

  await withSensor(browser, node, async (page) => {
    const setDuration = async (duration) => {
      await button(page, 'Alter policy autogen').click()
      await field(page.getByRole('dialog'), 'Duration').fill(duration)
      await submit(page, 'Alter policy')
    }
    const warning = lastWarnings(page).getByText(/^After ALTER RETENTION POLICY .* DURATION \w+: .*stay on disk until/)
    await go(page, 'schema', { db: HOME })

    await setDuration('7d')
    await warning.waitFor()
    await setDuration('INF')
    await lastWarnings(page).waitFor({ state: 'detached' })
  })
}

export async function policy_dialogs_name_the_tokens_that_are_cut_off_and_the_time_to_take_back(browser, node) {
  if (!node.user) return 'needs authentication'

  await withSensor(browser, node, async (page) => {
    const dialog = page.getByRole('dialog')
    await go(page, 'schema', { db: HOME })
    await button(page, 'New retention policy…').click()
    await field(dialog, 'Name').fill('year')
    await dialog.getByRole('checkbox').check()
    await dialog.getByText(HOSTILE).waitFor()
    await button(dialog, 'Cancel').click()

    await button(page, 'Alter policy autogen').click()
    await field(dialog, 'Duration').fill('7d')
    await dialog.getByText('set the duration to INF again within 30m').waitFor()
    await submit(page, 'Alter policy')
    await lastWarnings(page).getByText('stay on disk until').waitFor()

    await button(page, 'Drop database…').click()
    await dialog.getByText(HOSTILE).waitFor()
  })
}
