// What cells show with the fewest clicks, and whether it can be read. The range is fixed, so no test depends on the clock.
import { button, field } from '../admin.mjs'
import { go, isAnswered, reload } from '../browser.mjs'
import { call, cellOf, inRows, withDashboards } from '../dashboard-page.mjs'
import { DB, nanoseconds, setting, tableRows, tree, withExplorer, write } from '../exploring.mjs'
import { assertAbsent, eventually } from '../waiting.mjs'

const HOUR_MS = 3_600_000
const END = Date.parse('2026-01-05T12:00:00Z')

const lastHours = (hours) => `${END - hours * HOUR_MS}-${END}`
const hoursBefore = (hours, line) => `${line} ${nanoseconds(END - hours * HOUR_MS)}`
/** A point in the middle of each of the last hours. */
const hourly = (count, line) => Array.from({ length: count }, (_, hour) => hoursBefore(hour + 0.5, line(hour)))

const query = (text, options) => ({ query: text, language: 'influxql', database: DB, ...options })
const cell = (kind, name, queries, options) => ({ kind, name, queries, ...options })

const legendOf = (scope) => scope.locator('.u-legend .legend-name').allTextContents()
const statesOf = (scope) =>
  scope.locator('.state-track svg').evaluateAll((tracks) => tracks.map((track) => track.getAttribute('aria-label')))

const withPoints = (browser, node, lines, test) =>
  withExplorer(browser, node, () => write(node, lines), test, { timezoneId: 'UTC' })

function withCells(browser, node, { lines, cells, range }, test) {
  const open = async (page) => {
    const { id } = await call(node, 'POST', '', { name: 'Home', charts: inRows(cells) })
    await go(page, 'dashboards', { id, range })
    await test(page)
  }
  return withDashboards(node, () => withPoints(browser, node, lines, open))
}

export function new_cell_with_its_defaults_shows_the_right_numbers_in_each_kind(browser, node) {
  const lines = [
    ...Array.from({ length: 10 }, (_, room) => hoursBefore(1, `°C,entity_id=room_${room} value=20`)),
    hoursBefore(1, '°C,entity_id=sauna value=66'),
    hoursBefore(2, '°C,entity_id=freezer value=-9.5'),
    hoursBefore(1, '°C,entity_id=freezer value=-21.5'),
    hoursBefore(2, 'door,entity_id=front state="on",value=1'),
    hoursBefore(1, 'door,entity_id=front state="off",value=0'),
  ]

  return withCells(browser, node, { lines, cells: [], range: lastHours(720) }, async (page) => {
    const preview = page.getByRole('article')
    const chooseKind = (kind) => field(page, 'Kind').selectOption(kind)
    await button(page, 'New cell').click()
    await button(tree(page), '°C').click()
    await button(tree(page), 'entity_id').click()
    for (const name of ['freezer', 'sauna']) await tree(page).getByRole('checkbox', { name }).check()
    await eventually(() => legendOf(preview), ['freezer', 'sauna'])
    await field(page, 'Name in the legend').fill('Inside')
    await eventually(() => legendOf(preview), ['Inside, freezer', 'Inside, sauna'])

    await button(page, 'Use °C').click()
    await chooseKind('Ranking')
    await eventually(() => preview.locator('.bars .value').allTextContents(), ['66 °C', '-15.5 °C'])

    await chooseKind('States')
    await button(tree(page), 'door').click()
    await eventually(() => statesOf(preview), ['States: 1 change, and last off'])

    await chooseKind('Gauge')
    await button(tree(page), '°C').click()
    await preview.getByRole('img', { name: '-21.50 °C' }).waitFor()
    await preview.getByText('freezer, one of 12 series').waitFor()
  })
}

export function new_gauge_shows_the_newest_series_and_its_age_in_each_language(browser, node) {
  const lines = [
    hoursBefore(0.5, 'ups,status=charging charge=100,load=1'),
    hoursBefore(0.2, 'ups,status=on_battery charge=40,load=2'),
    hoursBefore(0.4, 'ups,status=unknown charge=0'),
    hoursBefore(72, 'dead v=7'),
  ]

  return withCells(browser, node, { lines, cells: [], range: lastHours(1) }, async (page) => {
    const preview = page.getByRole('article')
    const showsNewestCharge = async () => {
      await preview.getByRole('img', { name: '40, on a scale' }).waitFor()
      await assertAbsent(preview.locator('.doubtful'), { after: preview.getByText('on_battery, one of 3 series') })
    }
    await button(page, 'New cell').click()
    await field(page, 'Kind').selectOption('Gauge')

    for (const language of ['sql', 'flux', 'influxql']) {
      await setting(page, 'Language').selectOption(language)
      await button(tree(page), 'ups').click()
      await showsNewestCharge()
      await button(tree(page), 'dead').click()
      await preview.getByText(/^From .* ago, 2026-01-02 12:00$/).waitFor()
    }

    await setting(page, 'Hold values').selectOption('1d')
    await preview.getByText('No value since 2026-01-03 12:00').waitFor()

    await button(tree(page), 'ups').click()
    await tree(page).getByRole('checkbox', { name: 'load' }).check()
    await setting(page, 'Hold values').selectOption('1d')
    await showsNewestCharge()
  })
}

export function last_values_of_several_sensors_are_bars_on_the_query_page_in_each_language(browser, node) {
  const lines = [hoursBefore(0.6, 'tt,e=a v=1'), hoursBefore(0.4, 'tt,e=b v=9'), hoursBefore(0.2, 'tt,e=c v=4')]

  return withPoints(browser, node, lines, async (page) => {
    for (const lang of ['influxql', 'sql', 'flux']) {
      await go(page, 'query', { db: DB, range: lastHours(1) })
      await reload(page)
      await setting(page, 'Language').selectOption(lang)
      await button(tree(page), 'tt').click()
      await setting(page, 'Function').selectOption('last')
      await setting(page, 'Interval').selectOption('range')
      await eventually(() => page.locator('.bars .value').allTextContents(), ['9', '4', '1'])
    }
  })
}

export function gauge_from_the_query_page_shows_the_last_value_and_not_a_mean(browser, node) {
  const earlier = Array.from({ length: 3000 }, (_, at) => hoursBefore(0.21 + at / 100, 'cold,e=freezer v=-9.5'))
  const lines = [...earlier, hoursBefore(0.205, 'cold,e=freezer v=-21.5')]

  const test = async (page) => {
    await go(page, 'query', { db: DB, range: lastHours(720) })
    await reload(page)
    await button(tree(page), 'cold').click()
    await isAnswered(page)

    await button(page, 'Add to dashboard…').click()
    await field(page, 'Kind').selectOption('Gauge')
    await field(page, 'Name of the new dashboard').fill('Home')
    await button(page, 'Add').click()
    await cellOf(page, 'cold').getByRole('img', { name: '-21.5' }).waitFor()
  }
  return withDashboards(node, () => withPoints(browser, node, lines, test))
}

export function single_value_in_sql_shows_a_text_or_a_boolean_and_not_its_tag(browser, node) {
  const lines = [hoursBefore(0.2, 'door,e=front state="shut"'), hoursBefore(0.2, 'lamp,e=hall lit=true')]

  return withCells(browser, node, { lines, cells: [], range: lastHours(1) }, async (page) => {
    const preview = page.getByRole('article')
    await button(page, 'New cell').click()
    await field(page, 'Kind').selectOption({ label: 'Single value' })
    await setting(page, 'Language').selectOption('sql')
    await button(tree(page), 'door').click()
    await preview.getByText('shut', { exact: true }).waitFor()
    await button(tree(page), 'lamp').click()
    await preview.getByText('true', { exact: true }).waitFor()
  })
}

export function value_of_a_silent_sensor_is_missing_or_has_its_age(browser, node) {
  const lines = [hoursBefore(73, 'dead v=10'), hoursBefore(72, 'dead v=17'), hoursBefore(20, 'quiet v=5')]
  const held = (name) => query(`SELECT last(v) FROM ${name} WHERE $time GROUP BY time($interval) fill(hold, 1d)`)
  const cells = [
    cell('Gauge', 'dead', [held('dead')]),
    cell('Gauge', 'quiet', [held('quiet')]),
    cell('Single_Stat', 'today', [query('SELECT increase(v) FROM dead WHERE $time GROUP BY time(1d) fill(none)')]),
  ]

  return withCells(browser, node, { lines, cells, range: lastHours(168) }, async (page) => {
    await cellOf(page, 'dead').getByText('No value since 2026-01-03 12:00').waitFor()
    await cellOf(page, 'today')
      .getByText(/^From .* ago, 2026-01-02 00:00$/)
      .waitFor()
    await assertAbsent(cellOf(page, 'quiet').locator('.cell-remark'), {
      after: cellOf(page, 'quiet').getByRole('img', { name: '5, on a scale' }),
    })
  })
}

/** The share of the plot's width that is covered just above its bottom. Grid lines are grey, and bars are blue. */
const barShare = (chart) =>
  chart.locator('.uplot').evaluate((plot) => {
    const canvas = plot.querySelector('canvas')
    const area = plot.querySelector('.u-over')
    const { data } = canvas.getContext('2d').getImageData(0, area.offsetTop + area.clientHeight - 4, canvas.width, 1)
    return data.filter((red, index) => index % 4 === 0 && data[index + 2] - red > 80).length / area.clientWidth
  })

/** Points at the first evening in a chart of two days. */
async function textsAtFirstEvening(chart, texts) {
  const plot = chart.locator('.u-over')
  const { width, height } = await plot.boundingBox()
  await plot.hover({ position: { x: 0.45 * width, y: height / 2 } })
  return texts.allTextContents()
}

export function daily_totals_of_a_range_from_an_evening_are_whole_days_and_bars_a_day_wide(browser, node) {
  const lines = [
    ...hourly(96, (hour) => `W,entity_id=meter value=${hour < 36 ? 2 : 1}`),
    ...hourly(96, () => `°C,entity_id=hall value=${61 / 3}`),
  ]
  const daily = query('SELECT sum(value) AS sum_value FROM W WHERE $time GROUP BY time(1d), entity_id')
  const right = query('SELECT mean(value) AS mean_value FROM "°C" WHERE $time GROUP BY time($interval), * fill(none)', {
    axis: 'y2',
  })
  const sql = "SELECT * FROM (SELECT time_bucket('1 day', time) AS day, sum(value) FROM W WHERE $time GROUP BY day)"
  const cells = [
    cell('Xy', 'bars', [daily, right], { geom: 'bar' }),
    cell('Xy', 'one bar', [query(daily.query.replace('1d', '2w'))], { geom: 'bar' }),
    cell('Table', 'days', [query(`${sql} ORDER BY day`, { language: 'sql' })]),
  ]
  const range = `${Date.parse('2026-01-03T18:00Z')}-${Date.parse('2026-01-04T18:00Z')}`

  return withCells(browser, node, { lines, cells, range }, async (page) => {
    const chart = cellOf(page, 'bars')
    await eventually(() => legendOf(chart), ['meter', 'hall (right axis)'])
    for (const name of ['bars', 'one bar'])
      await eventually(async () => (await barShare(cellOf(page, name))) > 0.7, true, name)

    const tooltip = page.getByRole('tooltip').locator('b')
    await eventually(async () => (await textsAtFirstEvening(chart, tooltip)).sort(), ['20.33', '24'])
    await eventually(async () => (await tableRows(page)).map(([, sum]) => sum), ['24', '48'])

    // On the Query page, the legend has the value under the pointer.
    const q = 'SELECT integral(value, 1h) FROM W WHERE $time GROUP BY time(1d) fill(hold, 1d)'
    await go(page, 'query', { db: DB, range, q })
    const legend = page.locator('.u-value')
    await eventually(() => textsAtFirstEvening(page.locator('.chart'), legend), ['2026-01-03 00:00:00.000', '24'])
  })
}

export function states_and_tables_fit_their_cells_and_a_unit_survives_a_change_of_kind(browser, node) {
  const lines = [
    hoursBefore(2000, 'door,entity_id=garage state="open"'),
    ...['back', 'cellar', 'front'].flatMap((name) => [
      hoursBefore(2000, `door,entity_id=${name} state="closed"`),
      hoursBefore(5, `door,entity_id=${name} state="open"`),
    ]),
    ...hourly(120, () => 'water,room=attic v=0.31900000000007367'),
    hoursBefore(1, 'water,room=bedroom_north v=1'),
  ]
  const axes = [{ name: 'y', suffix: ' m³' }]
  const cells = [
    cell('Mosaic', 'doors', [query('SELECT state, *::tag FROM door WHERE $time ORDER BY time DESC')]),
    cell('Table', 'water', [query('SELECT v FROM water WHERE $time GROUP BY room')], { suffix: ' m³', width: 8 }),
    cell('Xy', 'total', [query('SELECT count(v) FROM water WHERE $time')], { axes, xPos: 0, yPos: 2 }),
  ]

  return withCells(browser, node, { lines, cells, range: lastHours(168) }, async (page) => {
    const doors = cellOf(page, 'doors')
    const changed = ['back', 'cellar', 'front'].map((name) => `${name}: 1 change, and last open`)
    await eventually(async () => (await statesOf(doors)).slice(0, -1), changed)
    await doors.getByRole('img', { name: /^garage: 0 changes, and last open, as of .* ago$/ }).waitFor()
    await doors.getByText(/^open, as of .* ago$/).waitFor()
    await doors.getByText('2025-12-29 12:00').waitFor()
    const showsLegend = async () => {
      const frame = await doors.boundingBox()
      const legend = await doors.locator('.state-legend').boundingBox()
      return legend.y + legend.height <= frame.y + frame.height
    }
    await eventually(showsLegend, true, 'the legend is hidden')
    await eventually(() => doors.locator('.state-rows').evaluate((rows) => rows.scrollHeight - rows.clientHeight), 0)

    await eventually(async () => (await tableRows(page))[0]?.at(-1), '0.319 m³')
    await cellOf(page, 'water').getByRole('grid').press('End')
    const room = page.getByRole('gridcell', { name: 'bedroom_north' })
    await eventually(() => room.evaluate((text) => text.scrollWidth - text.clientWidth), 0)

    await button(page, 'Menu of total').click()
    await setting(page, 'Kind').selectOption('Single value')
    await cellOf(page, 'total').getByText('121 m³').waitFor()
  })
}

export function builder_gives_the_same_sums_in_each_language_and_shows_its_interval(browser, node) {
  return withPoints(
    browser,
    node,
    hourly(6, () => 'rain v=1'),
    async (page) => {
      await go(page, 'query', { db: DB, measurement: 'rain', range: lastHours(720) })
      await setting(page, 'Function').selectOption('sum')
      await eventually(() => setting(page, 'Interval').locator(':checked').textContent(), 'auto (3h)')

      const showsSums = async (column, sums) => {
        const heading = page.getByRole('grid').getByRole('columnheader', { name: column, exact: true })
        const shown = async () => {
          const index = await heading.getAttribute('aria-colindex')
          return page.locator(`[role=gridcell][aria-colindex="${index}"]`).allTextContents()
        }
        await eventually(shown, sums, column)
      }
      await showsSums('sum_v', ['3', '3'])
      await setting(page, 'Language').selectOption('flux')
      await showsSums('_value', ['3', '3'])

      await setting(page, 'Interval').selectOption('whole range')
      await showsSums('_value', ['6'])
      await setting(page, 'Language').selectOption('sql')
      await showsSums('sum_v', ['6'])
    },
  )
}
