// The variables, the time zone and the buttons above a dashboard's cells.
import { ok } from 'node:assert/strict'
import { PHONE } from '../accessibility.mjs'
import { button, field, submit } from '../admin.mjs'
import { go } from '../browser.mjs'
import { call, cellOf, cellWith, inRows, reading, withDashboards } from '../dashboard-page.mjs'
import { DB, nanoseconds, setting, tableRows, withExplorer, write } from '../exploring.mjs'
import { eventually, isSettled } from '../waiting.mjs'

const statement = (name, query) => ({
  kind: 'Single_Stat',
  name,
  queries: [{ query, language: 'influxql', database: DB }],
})

const constant = (name, ...values) => ({ name, type: 'constant', values })

const shows = (page, name, value) => cellOf(page, name).getByText(value, { exact: true }).waitFor()

/** Stores the points and a dashboard, and gives the test its id. */
function withDashboard(browser, node, { lines, cells, variables, options }, test) {
  const open = async (page) => {
    const { id } = await call(node, 'POST', '', { name: 'Home', charts: inRows(cells), variables })
    await test(page, id)
  }
  return withDashboards(node, () => withExplorer(browser, node, () => write(node, lines), open, options))
}

export function variable_of_digits_is_a_number_beside_a_field_and_a_string_beside_a_tag(browser, node) {
  const lines = ['m,floor=40 v=10', 'm,floor=1 v=40', 'm,floor=2 v=50']
  const cells = [
    statement('above', 'SELECT sum(v) FROM m WHERE v > $limit'),
    statement('equal', 'SELECT sum(v) FROM m WHERE v = $limit'),
    statement('both', 'SELECT sum(v) FROM (SELECT v FROM m WHERE floor = $limit AND v < $limit)'),
  ]

  return withDashboard(browser, node, { lines, cells, variables: [constant('limit', '40')] }, async (page, id) => {
    await go(page, 'dashboards', { id })

    await shows(page, 'above', '50')
    await shows(page, 'equal', '40')
    await shows(page, 'both', '10')
  })
}

/** On 10 June, the first point is part of yesterday only in Berlin, and the last one only in New York. */
const AROUND_YESTERDAY = Object.entries({
  '2025-06-08T23:00Z': 1,
  '2025-06-09T12:00Z': 10,
  '2025-06-10T01:00Z': 100,
}).map(([time, value]) => `m v=${value} ${nanoseconds(Date.parse(time))}`)

export function yesterday_is_that_of_the_zone_in_the_address_and_otherwise_that_of_the_browser(browser, node) {
  const lines = AROUND_YESTERDAY
  const cells = [statement('sum', 'SELECT sum(v) FROM m WHERE $time')]
  const options = { timezoneId: 'America/New_York' }

  return withDashboard(browser, node, { lines, cells, options }, async (page, id) => {
    await page.clock.setFixedTime(Date.parse('2025-06-10T12:00Z'))
    await go(page, 'dashboards', { id, range: 'yesterday', zone: 'Europe/Berlin' })
    await shows(page, 'sum', '11')
    await page.getByText('follows the days of Europe/Berlin').waitFor()

    await go(page, 'dashboards', { id })
    await shows(page, 'sum', '110')
    await page.waitForURL(/zone=America%2FNew_York/)

    await setting(page, 'Time zone').selectOption('UTC')
    await shows(page, 'sum', '10')
    await page.waitForURL(/zone=UTC/)

    await go(page, 'dashboards', { id, zone: 'Nowhere' })
    await page.getByText('does not know the time zone “Nowhere”').waitFor()
  })
}

export function yesterday_of_the_query_page_is_that_of_the_zone_in_its_address_too(browser, node) {
  const query = { db: DB, range: 'yesterday', q: 'SELECT sum(v) FROM m WHERE $time' }

  const test = async (page) => {
    const showsSum = (sum) => eventually(async () => (await tableRows(page)).map((row) => row.at(-1)), [sum])
    await page.clock.setFixedTime(Date.parse('2025-06-10T12:00Z'))
    await go(page, 'query', query)
    await showsSum('110')
    await page.waitForURL(/zone=America%2FNew_York/)

    await go(page, 'query', { ...query, zone: 'Europe/Berlin' })
    await showsSum('11')
    await page.getByText('follows the days of Europe/Berlin').waitFor()

    await button(page, 'Use my zone').click()
    await showsSum('110')

    await setting(page, 'Time zone').selectOption('UTC')
    await showsSum('10')
    await page.waitForURL(/zone=UTC/)

    await go(page, 'query', { ...query, zone: 'Nowhere' })
    await page.getByText('does not know the time zone “Nowhere”').waitFor()
  }
  return withExplorer(browser, node, () => write(node, AROUND_YESTERDAY), test, { timezoneId: 'America/New_York' })
}

export function dashboard_on_a_phone_leaves_the_screen_to_its_cells_and_unfolds_its_other_controls(browser, node) {
  const cells = [statement('last', 'SELECT last(v) FROM m WHERE room = $room')]
  const variables = [constant('room', 'a room with a name that is longer than the screen is wide')]

  return withDashboard(browser, node, { lines: ['m v=1'], cells, variables }, async (page, id) => {
    await page.setViewportSize(PHONE)
    await go(page, 'dashboards', { id })
    await setting(page, 'room').waitFor()
    await isSettled(page)

    const heading = await page.getByRole('heading', { name: 'Home' }).boundingBox()
    const height = (await cellOf(page, 'last').boundingBox()).y - heading.y
    ok(height < PHONE.height / 5, `the controls are ${height} pixels high`)

    await button(page, 'Options').click()
    await setting(page, 'Time zone').waitFor()
    await button(page, 'Rename…').waitFor()
  })
}

export function renamed_variable_still_chooses_the_points_of_its_cells_and_keeps_the_choice_of_the_link(browser, node) {
  const lines = ['m,room=attic v=1', 'm,room=hall v=2']
  const cells = [
    statement('influxql', 'SELECT last(v) FROM m WHERE room = $room'),
    cellWith('Single_Stat', 'flux', reading('m', '|> filter(fn: (r) => r.room == v.room)')),
  ]
  const variables = [constant('room', 'attic', 'hall')]

  return withDashboard(browser, node, { lines, cells, variables }, async (page, id) => {
    await go(page, 'dashboards', { id, 'v.room': 'hall' })
    await button(page, 'Variables…').click()
    await button(page, 'Change room').click()
    await field(page, 'Name').fill('place')
    await button(page, 'Save').click()
    await submit(page, 'Done')

    await eventually(() => setting(page, 'place').inputValue(), 'hall')
    await setting(page, 'place').selectOption('attic')
    for (const { name } of cells) await shows(page, name, '1')

    await eventually(async () => (await call(node, 'GET', `/${id}`)).variables[0].name, 'place')
  })
}

export function variable_lists_a_tag_of_another_policy_and_begins_with_its_default_value(browser, node) {
  const cells = [statement('old', 'SELECT last(v) FROM rollup.old WHERE site = $site')]

  return withDashboard(browser, node, { lines: ['m v=0'], cells }, async (page, id) => {
    await write(node, ['old,site=north v=1', 'old,site=south v=2'], 'rollup')
    await go(page, 'dashboards', { id })
    await button(page, 'Variables…').click()
    await button(page, 'New variable…').click()

    await field(page, 'Name').fill('site')
    await field(page, 'Retention policy').selectOption('rollup')
    await field(page, 'Measurement').fill('old')
    await field(page, 'Tag').selectOption('site')
    await field(page, 'Default value').fill('south')
    await button(page, 'Save').click()
    await submit(page, 'Done')

    await shows(page, 'old', '2')
    await eventually(() => setting(page, 'site').locator('option').count(), 2)
    await eventually(async () => (await call(node, 'GET', `/${id}`)).variables[0]?.selected, ['south'])
  })
}
