// Which series an alert watches, what its form takes over from a chart, and where the Alerts page leads.
import { deepEqual, doesNotMatch, equal, match } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { asUser, button, submit } from '../admin.mjs'
import {
  alertTasks,
  card,
  form,
  input,
  NEW_ALERT,
  ODD,
  openAlert,
  preview,
  save,
  select,
  seriesRow,
  showAfterRuns,
  withAlerts,
} from '../alert-page.mjs'
import { follow, go, isAnswered } from '../browser.mjs'
import { DB, editor, nanoseconds, write } from '../exploring.mjs'
import { call } from '../task-page.mjs'
import { eventually, isSettled } from '../waiting.mjs'

const minutesAgo = (minutes) => nanoseconds(Date.now() - minutes * 60_000)
const subjects = (page, name) => seriesRow(page, name).locator('th').allTextContents()
const shownScript = (page) => page.getByRole('region', { name: 'Script' }).locator('pre').innerText()

async function openFilter(page, tag, kind) {
  await form(page)
    .locator('summary', { hasText: `${tag}:` })
    .click()
  const filter = form(page).getByRole('group', { name: `Filter of ${tag}` })
  await filter.getByRole('combobox').selectOption(kind)
  return filter
}

export const alert_watches_the_series_that_its_preview_counts_with_patterns_and_exclusions = (browser, node) =>
  withAlerts(browser, node, async (page) => {
    const series = [
      ...Array.from({ length: 12 }, (_, index) => `entity=lamp${index}`),
      'entity=door/Battery,area=hall',
      'entity=lock/battery,area=shed',
      'entity=toy/battery,area=attic',
      'entity=clock/battery',
    ]
    await write(
      node,
      series.map((tags) => `level,${tags} value=5 ${minutesAgo(1)}`),
    )
    await go(page, 'alerts', { ...NEW_ALERT, measurement: 'level' })
    await input(page, 'Name').fill('Empty')
    await select(page, 'Condition').selectOption('below')
    await input(page, 'Value').fill('10')

    const entity = await openFilter(page, 'entity', 'these values')
    await entity.getByRole('searchbox').fill('battery')
    await eventually(() => entity.getByRole('checkbox').count(), 4)
    await entity.getByRole('combobox').selectOption('a pattern')
    await input(page, 'Pattern').fill('*battery')
    await preview(page).getByText('needs no *').waitFor()
    await input(page, 'Pattern').fill('(battery')
    await preview(page).getByRole('alert').waitFor()
    await button(page, 'Create alert').click()
    await form(page).locator('footer').getByRole('alert').waitFor()
    await input(page, 'Pattern').fill('(?i)/battery')
    await preview(page).getByText('4 series match.').waitFor()

    // A series without the tag is not among the excluded ones.
    const area = await openFilter(page, 'area', 'all but these values')
    await area.getByRole('checkbox', { name: 'shed' }).check()
    await area.getByRole('checkbox', { name: 'attic' }).check()
    await preview(page).getByText('2 series match.').waitFor()
    await preview(page).locator('.uplot').waitFor()
    await assertAccessible(page, 'alert-filters', { auditsPhone: true })
    await save(page, 'Create alert')
    await showAfterRuns(page, node)
    const watched = ['level value area=hall entity=door/Battery', 'level value entity=clock/battery']
    await eventually(async () => (await subjects(page, 'Empty')).sort(), watched)

    await openAlert(page, 'Empty')
    await openFilter(page, 'entity', 'all but a pattern')
    await preview(page).getByText('12 series match.').waitFor()
    await save(page, 'Save')
    await showAfterRuns(page, node)
    await card(page, 'Empty').getByText('12 series, as of').waitFor()
  })

export const alert_form_lists_what_it_leaves_out_of_a_chart_and_offers_an_offset_for_late_points = (browser, node) =>
  withAlerts(browser, node, async (page) => {
    const point = (host, age) => `net,host=${host} bytes=${9000 - age}i,link="up" ${minutesAgo(age)}`
    await write(
      node,
      ['web', 'mail'].flatMap((host) => [20, 21, 22].map((age) => point(host, age))),
    )
    const q = `SELECT derivative(max(bytes), 1s) FROM net WHERE $time AND host =~ /^web/ AND link != 'down' GROUP BY time(1m)`
    await go(page, 'query', { db: DB, q })
    await follow(page.getByRole('link', { name: 'Alert on this…' }))

    const leftOut = page.getByRole('region', { name: 'Left out' }).getByRole('listitem')
    await eventually(() => leftOut.allInnerTexts(), ['derivative(max(bytes), 1s)', 'link: all but down'])
    await preview(page).getByText('1 series matches.').waitFor()
    await input(page, 'Value').fill('30')
    await eventually(() => shownScript(page), /where: \(r\) => r\["host"\] =~ \/\^web\/,/)

    const hint = preview(page).getByText(/The newest point is 2\d min old/)
    await hint.waitFor()
    await form(page).getByText('Timing', { exact: true }).click()
    await assertAccessible(page, 'alert-left-out', { auditsPhone: true })
    await input(page, 'Offset').fill('20m')
    await hint.waitFor({ state: 'detached' })
    await save(page, 'Create alert')
    equal((await alertTasks(node))[0].offset, '20m')
    await showAfterRuns(page, node)
    await card(page, 'bytes is above 30').getByText('1 firing').waitFor()
  })

export const alert_form_notices_that_its_receiver_has_been_allowed = (browser, node) =>
  withAlerts(browser, node, async (page, receiver) => {
    // All tests share the node, so the page is only shown what it would see before and during a restart.
    const origins = '**/api/v2/tasks/origins'
    await page.route(origins, (route) => route.fulfill({ json: { origins: [] } }))
    await go(page, 'alerts', NEW_ALERT)
    await input(page, 'Value').fill('30')
    await select(page, 'Send to').selectOption('webhook')
    await input(page, 'URL').fill(receiver.origin.replace('//', '//pat:sesame@'))
    await page.getByText(`allowed_origins = ["${receiver.origin}"]`).waitFor()
    await page.route(origins, (route) => route.abort())
    await page.getByText('does not answer').waitFor()

    await page.unroute(origins)
    await button(page, 'Send a test').waitFor()
    await eventually(() => button(page, 'Create alert').isEnabled(), true)
    doesNotMatch(await form(page).innerText(), /allowed_origins|does not answer/)
  })

export async function alert_is_charted_paused_resumed_and_taken_over_from_the_list(browser, node) {
  if (!node.user) return 'needs authentication'

  const test = async (page) => {
    const account = { user: 'leaver', password: 'a secret of the leaver' }
    await node.query(
      `CREATE USER leaver WITH PASSWORD '${account.password}' WITH ALL PRIVILEGES; CREATE DATABASE alerts`,
    )
    const field = JSON.stringify(ODD).replace('$', '\\$')
    const flux = `import "hyperbytedb/alert"
      option task = {name: "Hot", every: 100y}
      alert.when(bucket: ${JSON.stringify(DB)}, measurement: "air", field: ${field}, fn: (r) => r._value >= 30)`
    const { id } = await call(asUser(node, account), 'POST', '', { flux }).finally(() => node.query('DROP USER leaver'))
    await call(node, 'POST', `/${id}/runs`)
    await showAfterRuns(page, node)
    const hot = card(page, 'Hot')
    await hot.getByText('click “Take over…”').waitFor()
    doesNotMatch(await hot.innerText(), /PATCH/)

    await button(hot, 'Take over…').click()
    await submit(page, 'Take over')
    await call(node, 'POST', `/${id}/runs`)
    await showAfterRuns(page, node)
    await hot.getByText('1 firing').waitFor()
    await seriesRow(page, 'Hot').getByRole('link').waitFor()

    const status = async () => (await call(node, 'GET', `/${id}`)).status
    await button(hot, 'Pause').click()
    await hot.getByText('paused').waitFor()
    equal(await status(), 'inactive')
    await button(hot, 'Resume').click()
    await eventually(status, 'active')

    await follow(seriesRow(page, 'Hot').getByRole('link'))
    await isAnswered(page)
    await page.locator('.uplot').waitFor()
    const [, room] = /"room" = '(.*)'/.exec(await editor(page).inputValue())
    const rows = await page
      .getByRole('status')
      .getByText(/^\d+ rows/)
      .innerText()
    deepEqual([room, Number.parseInt(rows, 10)], [ODD.replace('\\', '\\\\'), 2])
  }
  await withAlerts(browser, node, test)
}

/** Probes as Telegraf writes them. The shop has failed and recovered, and the blog is down. */
const writeProbes = (node) => {
  const now = Date.now()
  const probe = (server, minutes, tags, code) =>
    `http_response,server=${server},${tags} result_code=${code}i ${nanoseconds(now - minutes * 60_000)}`
  return write(node, [
    probe('shop', 9, 'result=timeout', 4),
    probe('shop', 1, 'result=success,status_code=200', 0),
    probe('blog', 9, 'result=success,status_code=200', 0),
    probe('blog', 1, 'result=timeout', 4),
  ])
}

export const alert_form_ignores_the_tags_that_hold_a_state_and_warns_where_that_hides_a_failure = (browser, node) =>
  withAlerts(browser, node, async (page) => {
    await writeProbes(node)
    await go(page, 'alerts', { ...NEW_ALERT, measurement: 'http_response' })
    await input(page, 'Value').fill('0')
    await input(page, 'Name').fill('Down')
    await preview(page).getByText('2 series match. Right now, 1 is above 0.').waitFor()

    const result = await openFilter(page, 'result', 'these values')
    await result.getByRole('checkbox', { name: 'timeout' }).check()
    await form(page).getByText('may never end').waitFor()
    await result.getByRole('checkbox', { name: 'timeout' }).uncheck()

    await form(page).getByText('Ignored tags: result, status_code').click()
    const server = form(page).getByRole('group', { name: 'Ignored tags' }).getByRole('checkbox', { name: 'server' })
    await server.check()
    await preview(page).getByText('have points at the same time').waitFor()
    await preview(page).locator('.uplot').waitFor()
    await assertAccessible(page, 'alert-ignored-tags', { auditsPhone: true })
    await server.uncheck()
    await save(page, 'Create alert')
    await showAfterRuns(page, node)
    await eventually(() => subjects(page, 'Down'), ['http_response result_code server=blog'])

    // The chart has the points from before the failure too.
    await follow(seriesRow(page, 'Down').getByRole('link'))
    await page
      .getByRole('status')
      .getByText(/^2 rows/)
      .waitFor()
  })

export const alert_that_is_stored_ignores_state_tags_only_once_its_owner_agrees = (browser, node) =>
  withAlerts(browser, node, async (page) => {
    await writeProbes(node)
    const flux = `import "hyperbytedb/alert"
      option task = {name: "Down", every: 1m, offset: 10s}
      alert.when(bucket: ${JSON.stringify(DB)}, measurement: "http_response", field: "result_code", fn: (r) => r._value != 0)`
    const { id } = await call(node, 'POST', '', { flux, status: 'inactive' })
    await go(page, 'alerts', { id })
    await preview(page).getByText('4 series match.').waitFor()
    await button(page, 'Ignore these tags').waitFor()
    await isSettled(page)
    doesNotMatch(await shownScript(page), /ignoreTags/)
    await assertAccessible(page, 'alert-suggestion', { auditsPhone: true })

    await button(page, 'Ignore these tags').click()
    await preview(page).getByText('2 series match.').waitFor()
    await save(page, 'Save', { isPaused: true })
    match((await alertTasks(node))[0].flux, /ignoreTags: \["result", "status_code"\]/)
  })

export const alert_form_says_which_field_of_a_probe_shows_an_outage = (browser, node) =>
  withAlerts(browser, node, async (page) => {
    await write(node, [
      `http_response,server=shop http_response_code=200i,result_code=0i ${minutesAgo(1)}`,
      `net_response,server=mail response_time=0.1,result_code=0i ${minutesAgo(1)}`,
    ])
    await go(page, 'alerts', { ...NEW_ALERT, measurement: 'http_response' })
    await eventually(() => select(page, 'Field').inputValue(), 'result_code')
    await select(page, 'Field').selectOption('http_response_code')
    const advice = form(page).getByText('A probe that times out')
    await eventually(() => advice.innerText(), /502 .* “response_status_code”/)
    await assertAccessible(page, 'alert-probe', { auditsPhone: true })

    await select(page, 'Measurement').selectOption({ label: 'net_response' })
    await eventually(() => select(page, 'Field').inputValue(), 'result_code')
    await isSettled(page)
    doesNotMatch(await advice.innerText(), /502/)
  })

export const alert_form_finds_a_sensor_that_writes_only_changes_with_the_forget_that_it_advises = (browser, node) =>
  withAlerts(browser, node, async (page) => {
    await write(node, [`leak,entity=sink value=0 ${minutesAgo(8 * 24 * 60)}`])
    await go(page, 'alerts', { ...NEW_ALERT, measurement: 'leak' })
    const advice = await preview(page).getByText('a longer “Forget after”').innerText()

    await form(page).getByText('Timing', { exact: true }).click()
    await input(page, 'Forget after').fill(/such as (\w+)/.exec(advice)[1])
    await preview(page).getByText('1 series matches.').waitFor()
  })
