// Making a dashboard from nothing, and editing and arranging its cells.
import { match } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { button, field, submit } from '../admin.mjs'
import { follow, go } from '../browser.mjs'
import { call, cellNames, cellOf, cellWith, inRows, reading, withDashboards } from '../dashboard-page.mjs'
import { DB, editor, nanoseconds, setting, tableRows, tree, withExplorer, write } from '../exploring.mjs'
import { eventually, isSettled } from '../waiting.mjs'

const HOUR_MS = 3_600_000
/** Noon in Berlin, two days after a day of 23 hours. */
const NOW = Date.parse('2026-03-31T10:00:00Z')

/** The meter counts 1 kWh in each hour, and reports it in the middle of that hour. */
function homeLines() {
  const hourly = Array.from({ length: 32 * 24 }, (_, hour) => {
    const time = nanoseconds(NOW - (hour + 0.5) * HOUR_MS)
    return [
      `kWh,domain=sensor,entity_id=meter value=${5000 - hour} ${time}`,
      `°C,domain=sensor,entity_id=cellar value=${11 + (hour % 24) / 8} ${time}`,
      `°C,domain=sensor,entity_id=kitchen value=${21 + (hour % 24) / 8} ${time}`,
      `°C,domain=sensor,entity_id=freezer value=${-12 - (hour % 10)} ${time}`,
    ]
  })
  const door = ['off', 'on', 'off', 'on', 'off'].map(
    (state, index) => `door,entity_id=front state="${state}" ${nanoseconds(NOW - (600 - 100 * index) * HOUR_MS)}`,
  )
  return [...hourly.flat(), ...door]
}

const withLines = (browser, node, lines, test, options) =>
  withDashboards(node, () => withExplorer(browser, node, () => write(node, lines), test, options))

const tick = (page, name) => tree(page).getByRole('checkbox', { name }).check()

async function addCell(page, title, measurement, setUp) {
  await button(page, 'New cell').click()
  await field(page, 'Title').fill(title)
  await button(tree(page), measurement).click()
  await tree(page).getByLabel('Function').waitFor()
  await setUp()
  await button(page, 'Save').click()
}

async function chooseDailyIncrease(page) {
  await tree(page).getByLabel('Function').selectOption('increase')
  await tree(page).getByLabel('Interval').selectOption('1d')
  await button(page, 'Use kWh').click()
}

/** The tooltip's texts from the left of a chart to its right. */
async function readingsOf(page, name) {
  const plot = cellOf(page, name).locator('[aria-busy=false] .u-over')
  await plot.scrollIntoViewIfNeeded()
  await isSettled(page)
  const { x, y, width, height } = await plot.boundingBox()

  const readings = new Set()
  for (let step = 0; step < 20; step++) {
    await page.mouse.move(x + ((step + 0.5) * width) / 20, y + height / 2)
    readings.add(await page.getByRole('tooltip').locator('b').textContent())
  }
  return [...readings]
}

async function makeHome(page) {
  await page.clock.setFixedTime(NOW)
  await go(page, 'dashboards')
  await button(page, 'New dashboard…').click()
  await field(page, 'Name').fill('Home')
  await submit(page, 'Create')
  await setting(page, 'Time range').selectOption('This month')
  await button(page, 'Open with this range').click()

  await button(page, 'Variables…').click()
  await button(page, 'New variable…').click()
  await field(page, 'Name').fill('room')
  await field(page, 'Measurement').fill('°C')
  await field(page, 'Tag').selectOption('entity_id')
  await assertAccessible(page, 'variable-form')
  await button(page, 'Save').click()
  await submit(page, 'Done')

  await addCell(page, 'Temperature', '°C', async () => {
    await button(tree(page), 'entity_id').click()
    await tick(page, '$room')
    await button(page, 'Use °C').click()
  })
  await addCell(page, 'Freezer', '°C', async () => {
    await button(tree(page), 'entity_id').click()
    await tick(page, 'freezer')
    await field(page, 'Kind').selectOption('Gauge')
    await button(page, 'Use °C').click()
    await button(page, 'Use -15 to 0').click()
    await button(page, 'Add a threshold').click()
    await field(page, 'Threshold 1').fill('-14')
    await assertAccessible(page, 'cell-editor', { auditsPhone: true })
  })
  await addCell(page, 'Today', 'kWh', async () => {
    await chooseDailyIncrease(page)
    await field(page, 'Kind').selectOption('Single value')
    await field(page, 'Decimals').fill('1')
  })
  await addCell(page, 'Daily use', 'kWh', () => chooseDailyIncrease(page))
  await addCell(page, 'Door', 'door', () => field(page, 'Kind').selectOption('States'))

  await button(page, 'New cell').click()
  await field(page, 'Kind').selectOption('Note')
  await field(page, 'Text').fill('Defrost in **May**.')
  await button(page, 'Save').click()
}

export function dashboard_of_a_home_is_made_from_nothing_and_has_its_numbers_across_a_change_of_the_clocks(
  browser,
  node,
) {
  const test = async (page) => {
    await makeHome(page)

    const gauge = cellOf(page, 'Freezer').getByRole('img', { name: '-12 °C, on a scale from -15 to 0' })
    await eventually(
      () =>
        gauge
          .locator('path')
          .last()
          .evaluate(({ style }) => style.stroke),
      'rgb(220, 78, 88)',
    )
    await cellOf(page, 'Today').getByText('12.0 kWh').waitFor()
    await setting(page, 'room').selectOption('kitchen')
    await cellOf(page, 'Temperature').getByText('kitchen').waitFor()
    for (const text of await readingsOf(page, 'Temperature')) match(text, /^2[1-3][.\d]* °C$/)
    await page.mouse.move(0, 0)
    await cellOf(page, 'Door').getByRole('img', { name: '4 changes, and last off' }).waitFor()
    await cellOf(page, 'Note').getByText('Defrost in May.').waitFor()
    await cellOf(page, 'Daily use').getByText('still running').waitFor()
    await assertAccessible(page, 'home', { auditsPhone: true })

    // Another browser has not chosen a range.
    await page.evaluate(() => localStorage.clear())
    await go(page, 'dashboards')
    await follow(page.getByRole('link', { name: 'Home' }))
    await eventually(() => setting(page, 'Time range').inputValue(), 'this-month')

    await page.clock.setFixedTime(Date.parse('2026-03-30T10:00:00Z'))
    await setting(page, 'Time range').selectOption('Yesterday')
    await cellOf(page, 'Today').getByText('23.0 kWh').waitFor()

    // The first of these days is whole, although the range begins at its noon.
    await setting(page, 'Time range').selectOption('Last 7 days')
    await cellOf(page, 'Daily use').getByText('still running').waitFor()
    // The chart of the previous range stays until the new one replaces it.
    await eventually(async () => (await readingsOf(page, 'Daily use')).slice(0, 2), ['24 kWh', '23 kWh'])
  }
  return withLines(browser, node, homeLines(), test, { timezoneId: 'Europe/Berlin' })
}

export function value_of_a_variable_with_quotes_and_escapes_finds_its_points_in_each_language(browser, node) {
  const odd = `a'b"\\n\t' OR ''='`
  const time = nanoseconds(Date.now() - 60_000)
  const lines = [`m,room=${odd.replace(/[ =]/g, '\\$&')} v=11 ${time}`, `m,room=other v=22 ${time}`]
  const statement = (name, language, query) => ({
    kind: 'Single_Stat',
    name,
    queries: [{ query, language, database: DB }],
  })
  const charts = inRows([
    statement('influxql', 'influxql', 'SELECT sum(v) FROM m WHERE room = $room'),
    statement('sql', 'sql', 'SELECT sum(v) FROM m WHERE room IN ($room)'),
    cellWith('Single_Stat', 'flux', reading('m', '|> filter(fn: (r) => r.room == v.room)')),
    statement('pattern', 'influxql', 'SELECT sum(v) FROM m WHERE room =~ /^$room$/'),
  ])

  return withLines(browser, node, lines, async (page) => {
    const variables = [{ name: 'room', type: 'constant', values: [odd] }]
    await go(page, 'dashboards', { id: (await call(node, 'POST', '', { name: 'Rooms', charts, variables })).id })
    for (const name of ['influxql', 'sql', 'flux']) await cellOf(page, name).getByText('11', { exact: true }).waitFor()

    const advice = await cellOf(page, 'pattern').getByText('Write').textContent()
    const [, right, wrong] = /Write (.*) instead of (.*)\./.exec(advice)
    await button(page, 'Menu of pattern').click()
    await button(page, 'Edit…').click()
    await editor(page).fill((await editor(page).inputValue()).replace(wrong, right))
    await button(page, 'Save').click()
    await cellOf(page, 'pattern').getByText('11', { exact: true }).waitFor()
  })
}

export function editor_changes_only_what_the_user_changes_and_asks_before_that_is_lost(browser, node) {
  const axes = [{ name: 'x' }, { name: 'y', base: '2', unknown: 1 }]
  const charts = inRows([cellWith('xy', 'chart', reading('m'), { geom: 'monotoneX', axes, unknown: [1] })])
  const lines = [1, 2].map((minutes) => `m v=${minutes} ${nanoseconds(Date.now() - minutes * 60_000)}`)

  return withLines(browser, node, lines, async (page) => {
    const { id } = await call(node, 'POST', '', { name: 'Plant', charts })
    await go(page, 'dashboards', { id })
    await button(page, 'Menu of chart').click()
    await button(page, 'Edit…').click()
    await field(page, 'Lower limit').fill('5')
    await field(page, 'Upper limit').fill('3')
    await button(page, 'Save').click()
    await page.getByText('must be less than the upper limit').waitFor()
    await field(page, 'Lower limit').fill('0')

    await button(page, 'Add a query').click()
    await editor(page).fill(reading('m', '|> map(fn: (r) => ({r with _value: 1000.0 * r._value}))'))
    await field(page, 'Axis').selectOption('Right')
    await field(page, 'Right unit').fill('W')
    await cellOf(page, 'chart').locator('.u-axis').nth(2).waitFor()

    await follow(page.getByRole('link', { name: 'Query', exact: true }))
    await submit(page, 'Keep editing')
    await button(page, 'Save').click()

    const stored = async () =>
      (await call(node, 'GET', `/${id}`)).charts.map(({ queries, ...options }) => ({
        ...options,
        queries: queries.map(({ axis }) => axis),
      }))
    const expectedAxes = [axes[0], { ...axes[1], domain: [0, 3] }, { name: 'y2', suffix: ' W' }]
    await eventually(stored, [{ ...charts[0], axes: expectedAxes, queries: [undefined, 'y2'] }])

    await button(page, 'New cell').click()
    await field(page, 'Title').fill('unwanted')
    await button(page, 'Cancel').click()
    await submit(page, 'Discard')
    await eventually(() => cellNames(page), ['chart'])
  })
}

export function cells_are_dragged_resized_duplicated_enlarged_and_sorted(browser, node) {
  const lines = [9, 10, 2].map((value, at) => `m v=${value} ${nanoseconds(Date.now() - (5 - at) * 60_000)}`)
  const charts = inRows([
    cellWith('Xy', 'chart', reading('m')),
    cellWith('Table', 'rows', reading('m', '|> keep(columns: ["_value"])')),
  ])

  return withLines(browser, node, lines, async (page) => {
    const { id } = await call(node, 'POST', '', { name: 'Plant', charts })
    const stored = async () =>
      (await call(node, 'GET', `/${id}`)).charts.map(({ xPos, width, height }) => [xPos, width, height])
    await go(page, 'dashboards', { id })
    const { width } = await cellOf(page, 'chart').boundingBox()
    const drag = async (grip, right, down) => {
      const { x, y } = await grip.boundingBox()
      await page.mouse.move(x + 8, y + 8)
      await page.mouse.down()
      await page.mouse.move(x + 8 + right, y + 8 + down)
      await page.mouse.up()
    }

    await drag(cellOf(page, 'chart').getByRole('heading'), width, 0)
    await eventually(stored, [
      [4, 4, 2],
      [0, 4, 2],
    ])
    await drag(cellOf(page, 'rows').locator('.corner'), width / 2, 90)
    await eventually(stored, [
      [6, 4, 2],
      [0, 6, 3],
    ])

    await button(page, 'Menu of rows').click()
    await button(page, 'Duplicate').press('Enter')
    await button(page, 'Menu of rows (copy)').click()
    await button(page, 'Enlarge').press('Enter')
    await eventually(() => cellNames(page), ['rows (copy)'])

    for (const expected of [
      ['2', '9', '10'],
      ['10', '9', '2'],
    ]) {
      await button(page, '_value').press('Enter')
      await eventually(async () => (await tableRows(page)).flat(), expected)
    }
    await assertAccessible(page, 'enlarged-cell')
    await button(page, 'Show all cells').click()
    await eventually(() => cellNames(page), ['rows', 'chart', 'rows (copy)'])
  })
}

export function editor_guards_a_change_from_the_input_to_the_save_without_waiting_for_a_frame(browser, node) {
  return withLines(browser, node, ['m v=1'], async (page) => {
    await go(page, 'dashboards', { id: (await call(node, 'POST', '', { name: 'Plant' })).id })
    await button(page, 'New cell').click()
    await isSettled(page)
    // This stops the page's frames and timers. The clock can only pause at a time that is still to come.
    await page.clock.pauseAt(Date.now() + HOUR_MS)
    const link = page.getByRole('link', { name: 'Query', exact: true })

    await field(page, 'Kind').selectOption('Note')
    await link.click()
    await submit(page, 'Keep editing')

    await button(page, 'Save').click()
    await link.click()
    await editor(page).waitFor()

    // The dashboard must be stored before the test removes it.
    await page.clock.resume()
    await isSettled(page)
  })
}
