// The way from a chart to an alert's receiver, and what the Alerts page says.
import { deepEqual, equal, match, ok } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { button, field, submit, tile } from '../admin.mjs'
import {
  alertTasks,
  card,
  form,
  input,
  NEW_ALERT,
  ODD,
  openAlert,
  organizationPath,
  preview,
  save,
  secretNames,
  select,
  seriesRow,
  showAfterRuns,
  withAlerts,
  writeValues,
} from '../alert-page.mjs'
import { follow, go } from '../browser.mjs'
import { DB, nanoseconds, tree } from '../exploring.mjs'
import { call, callApi, script } from '../task-page.mjs'
import { assertAbsent, eventually, isSettled } from '../waiting.mjs'

const KEY = 'key-of-the-webhook'

export const alert_is_made_from_a_chart_in_seven_steps_and_is_shown_firing_and_ended = (browser, node) =>
  withAlerts(browser, node, async (page, receiver) => {
    await tree(page).getByRole('button', { name: 'air' }).click()
    await page.locator('.uplot').waitFor()

    await follow(page.getByRole('link', { name: 'Alert on this…' }))
    await input(page, 'Value').fill('30')
    await select(page, 'Send to').selectOption('webhook')
    await input(page, 'URL').fill(`${receiver.origin}/${KEY}`)
    await input(page, 'Name').fill(ODD)
    await button(page, 'Send a test').click()
    await page.getByText('The receiver has accepted the message.').waitFor()
    deepEqual([await alertTasks(node), await secretNames(node)], [[], []], 'the test leaves nothing behind')
    await preview(page).getByText('2 series match. Right now, 1 is above 30.').waitFor()
    await preview(page).locator('.uplot').waitFor()
    await assertAccessible(page, 'alert-form')

    await save(page, 'Create alert')
    await showAfterRuns(page, node)
    const subject = `air ${ODD} room=${ODD}`
    const [test, firing] = receiver.messages
    deepEqual([test.text, firing.path, firing.alert], ['A test from HyperbyteDB', `/${KEY}`, ODD])
    ok(firing.text.includes(`FIRING ${subject}: 35`), firing.text)
    await card(page, ODD).getByText('1 firing').waitFor()
    const shownSeries = async () => {
      const [name, state, value, , message] = await seriesRow(page, ODD).locator('th, td').allTextContents()
      return [name, state, value, message]
    }
    await eventually(shownSeries, [subject, 'firing', '35', 'delivered'])
    await assertAbsent(page.locator('img'), { after: seriesRow(page, ODD) })
    equal((await page.content()).includes(KEY), false)
    await go(page, 'overview')
    await tile(page, 'Alerts', /^1 firing/).waitFor()

    await writeValues(node, 10, [25, 12])
    const [{ id }] = await alertTasks(node)
    await call(node, 'POST', `/${id}/runs`)
    await showAfterRuns(page, node)
    await seriesRow(page, ODD).getByText('ended').waitFor()
    await card(page, ODD).getByText('OK', { exact: true }).waitFor()
    const changes = receiver.messages.slice(1).map(({ began, ended }) => `${began} began, ${ended} ended`)
    deepEqual(changes, ['1 began, 0 ended', '0 began, 1 ended'])

    // It opens in the form again, where a new URL leaves the old secret alone.
    const [oldSecret] = await secretNames(node)
    await openAlert(page, ODD)
    await eventually(() => select(page, 'Secret').inputValue(), oldSecret)
    await form(page).getByText('room:').click()
    await form(page).getByRole('checkbox', { name: ODD }).check()
    await preview(page).getByText('1 series matches.').waitFor()
    await input(page, 'Value').fill('20')
    await select(page, 'Secret').selectOption('')
    await input(page, 'URL').fill(`${receiver.origin}/other`)
    await save(page, 'Save')
    await showAfterRuns(page, node)
    await card(page, ODD).getByText('1 series, as of').waitFor()
    deepEqual([receiver.messages[3].path, (await secretNames(node)).length], ['/other', 2])
  })

export const alert_that_cannot_send_or_run_says_so = (browser, node) =>
  withAlerts(browser, node, async (page, receiver) => {
    // The page never contacts a receiver, and the node is never told this URL.
    await go(page, 'alerts', NEW_ALERT)
    await input(page, 'Value').fill('30')
    await input(page, 'Name').fill('Hot')
    await select(page, 'Send to').selectOption('slack')
    await input(page, 'URL').fill(`https://chat.test/${KEY}`)
    await page.getByText(`allowed_origins = ["${receiver.origin}", "https://chat.test"]`).waitFor()
    await assertAccessible(page, 'alert-origin', { auditsPhone: true })
    await save(page, 'Create alert without a receiver')
    await showAfterRuns(page, node)
    await seriesRow(page, 'Hot').getByText('no receiver').waitFor()
    deepEqual(await secretNames(node), [])

    // A receiver that is added later hears of what fires already.
    await openAlert(page, 'Hot')
    await follow(page.getByRole('link', { name: 'Script and runs' }))
    await button(page, 'Set a secret…').click()
    await field(page.getByRole('dialog'), 'Name').fill('webhook')
    await field(page.getByRole('dialog'), 'Value').fill(`${receiver.origin}/${KEY}`)
    await submit(page, 'Set secret')

    await go(page, 'alerts', { id: (await alertTasks(node))[0].id })
    await select(page, 'Send to').selectOption('webhook')
    await select(page, 'Secret').selectOption('webhook')
    await save(page, 'Save')
    await showAfterRuns(page, node)
    match(receiver.messages[0].text, /^Hot: 1 began/)
    await openAlert(page, 'Hot')
    await button(page, 'Pause').click()
    await page.getByText('This alert is paused').waitFor()

    receiver.status = 404
    await go(page, 'alerts', NEW_ALERT)
    await select(page, 'Condition').selectOption('silent')
    await input(page, 'Name').fill('Silent')
    await select(page, 'Send to').selectOption('webhook')
    await select(page, 'Secret').selectOption('webhook')
    await button(page, 'Send a test').click()
    await page
      .getByRole('alert')
      .getByText(/^Not delivered.*404/)
      .waitFor()
    await save(page, 'Create alert')

    const create = (name, rest) => {
      const watched = `bucket: ${JSON.stringify(DB)}, measurement: "air", field: ${JSON.stringify(ODD).replace('$', '\\$')}`
      const flux = `import "hyperbytedb/alert"\noption task = {name: "${name}", every: 100y}\nalert.when(${watched}, ${rest})`
      return call(node, 'POST', '', { flux })
    }
    const broken = await create('Broken', 'fn: (r) => r._value > "hot"')
    await call(node, 'POST', `/${broken.id}/runs`)
    await create('Lost', 'fn: (r) => true, state: "missing"')
    await showAfterRuns(page, node)
    const states = () => page.locator('.alert > header').allInnerTexts()
    const expected = ['Broken\nfailing', 'Silent\n2 firing, not delivered', 'Hot\npaused', 'Lost\nunknown']
    await eventually(states, expected)
    await eventually(() => card(page, 'Lost').innerText(), /cannot be read: .*missing/)
    await assertAccessible(page, 'alerts-trouble', { auditsPhone: true })

    await openAlert(page, 'Broken')
    await eventually(() => script(page).inputValue(), broken.flux)
    await go(page, 'tasks', { id: (await alertTasks(node)).find(({ name }) => name === 'Silent').id })
    await page.getByText(/^Not delivered: \d+ in all.*last status 404/).waitFor()
    await isSettled(page)
    equal((await page.content()).includes(KEY), false)
  })

export const alert_lists_no_series_that_a_fast_clock_has_left_at_the_time_of_its_state = (browser, node) =>
  withAlerts(browser, node, async (page) => {
    const flux = `import "hyperbytedb/alert"
      option task = {name: "Hot", every: 100y}
      alert.silent(bucket: "unused", measurement: "air", field: "v", atLeast: 5m)`
    const { id } = await call(node, 'POST', '', { flux })
    const time = nanoseconds(Date.now() - 1000)
    const series = (subject, state, sequence) =>
      `alert,task=${id},subject=${subject} state="${state}",delivered=false,since=${time}i,sequence=${sequence}i ${time}`
    const lines = [
      series('stale', 'firing', 3),
      series('stale-end', 'ok', 3),
      series('current', 'firing', 9),
      `alert_run,task=${id} series=3i,firing=1i,undelivered=1i,sequence=9i ${time}`,
    ]
    await node.query('CREATE DATABASE alerts')
    await node.send('/write?db=alerts', lines.join('\n'))

    await showAfterRuns(page, node)
    await seriesRow(page, 'Hot').first().waitFor()
    await isSettled(page)
    deepEqual(await seriesRow(page, 'Hot').locator('th').allTextContents(), ['current'])
  })

export const alert_test_shows_its_outcome_even_if_its_task_and_secret_cannot_be_deleted = (browser, node) =>
  withAlerts(browser, node, async (page, receiver) => {
    await page.route('**/api/v2/**', (route) =>
      route.request().method() === 'DELETE' ? route.abort() : route.continue(),
    )
    await go(page, 'alerts', NEW_ALERT)
    await select(page, 'Send to').selectOption('webhook')
    await input(page, 'URL').fill(`${receiver.origin}/${KEY}`)

    await button(page, 'Send a test').click()
    await page.getByText('The receiver has accepted the message.').waitFor()
    const [secret] = await secretNames(node)
    const [{ id }] = await alertTasks(node)
    await page.getByText(`hyperbytedb influx task delete --id ${id}`).waitFor()
    await page.getByText(`hyperbytedb influx secret delete --key ${secret}`).waitFor()

    receiver.status = 404
    await button(page, 'Send a test').click()
    await page.getByText(/^Not delivered.*404/).waitFor()
  })

export async function alert_form_offers_an_owner_no_receiver_and_needs_the_bucket_of_the_state(browser, node) {
  if (!node.user) return 'needs authentication'

  const account = { user: 'owner', password: 'a secret of the owner' }
  await node.query(`CREATE USER ${account.user} WITH PASSWORD '${account.password}'`)
  const test = async (page) => {
    await go(page, 'alerts', NEW_ALERT)
    await input(page, 'Value').fill('30')
    await page.getByText('A receiver needs the right to read secrets.').waitFor()
    await page.getByText('Ask an administrator to create it').waitFor()
    equal(await button(page, 'Create alert').isDisabled(), true)

    await node.query('CREATE DATABASE alerts')
    await page.evaluate(() => document.dispatchEvent(new Event('visibilitychange')))
    await save(page, 'Create alert')
    await showAfterRuns(page, node)
    await card(page, `${ODD} is above 30`).getByText('1 firing').waitFor()
  }
  try {
    const { users } = await callApi(node, 'GET', `users?name=${account.user}`)
    await callApi(node, 'POST', `${await organizationPath(node)}/owners`, { id: users[0].id })
    await withAlerts(browser, node, test, { account })
  } finally {
    await node.query(`DROP USER ${account.user}`)
  }
}
