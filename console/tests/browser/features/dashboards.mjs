// What the cells of a dashboard show, and which queries the page sends for them.
import { deepEqual, equal, ok } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { button, queryRows, quote } from '../admin.mjs'
import { follow, go, goBack, reload, visit } from '../browser.mjs'
import { call, cellOf, cellWith, inRows, reading, withDashboards } from '../dashboard-page.mjs'
import { DB, nanoseconds, setting, tableRows, withExplorer, write } from '../exploring.mjs'
import { HOSTILE } from '../node.mjs'
import { eventually, isSettled } from '../waiting.mjs'

const ago = (seconds) => nanoseconds(Date.now() - 1000 * seconds)

/** Writes the points, stores the dashboard, and opens it. */
const withOpenDashboard = (browser, node, lines, dashboard, test, options) =>
  withDashboards(node, () =>
    withExplorer(
      browser,
      node,
      () => write(node, lines),
      async (page) => {
        const { id } = await call(node, 'POST', '', { name: HOSTILE, ...dashboard })
        const open = () => go(page, 'dashboards', { id })
        await test(page, open)
      },
      options,
    ),
  )

export function dashboard_draws_each_kind_of_cell_or_says_why_not_and_writes_nothing(browser, node) {
  const lines = Array.from(
    { length: 60 },
    (_, at) => `m,room=${'ab'[at % 2]} v=${20.226 + (at % 7)} ${ago(30 + 50 * at)}`,
  )
  const note = `## Pump house\n\nSee [the plan](https://example.org/plan) &amp; [this](javascript:alert(1)). ![photo](https://example.org/a.png) ${HOSTILE}`
  const limits = [
    { type: 'min', hex: '#00ff00' },
    { type: 'max', hex: '#ff0000', value: 50 },
  ]
  const charts = inRows([
    cellWith('single_stat', 'now', reading('m'), {
      decimalPlaces: 2,
      suffix: ' °C',
      colors: [{ type: 'text', hex: '#ffffff' }],
    }),
    cellWith('Gauge', 'dial', reading('m'), { decimalPlaces: 1, colors: limits }),
    cellWith('Single_Stat_Plus_Line', 'both', reading('m'), { decimalPlaces: 0, prefix: 'ca. ' }),
    cellWith('Xy', 'bars', reading('m', '|> aggregateWindow(every: 5m, fn: max)'), {
      geom: 'bar',
      position: 'stacked',
    }),
    cellWith('Table', 'rows', reading('m', '|> count() |> keep(columns: ["room", "_value"])')),
    { kind: 'Markdown', note },
    cellWith('Heatmap', 'heat', reading('m')),
    cellWith(
      'Table',
      'writes',
      reading('m', `|> set(key: "_measurement", value: "copy") |> to(bucket: ${JSON.stringify(DB)})`),
    ),
    cellWith('Xy', 'undefined', reading('m', '|> filter(fn: (r) => r.host == v.machine)')),
  ])

  return withOpenDashboard(browser, node, lines, { charts }, async (page, open) => {
    await open()
    const expected = {
      now: '20.23 °C',
      dial: '20.2',
      both: 'ca. 20',
      bars: /^b$/,
      heat: '“Heatmap” are not drawn',
      writes: 'read-only',
      undefined: '“machine” is not defined',
    }
    for (const [name, text] of Object.entries(expected)) await cellOf(page, name).getByText(text).waitFor()

    await eventually(
      () => tableRows(page),
      [
        ['30', 'a'],
        ['30', 'b'],
      ],
    )
    await page.getByText(`See the plan & this. photo ${HOSTILE}`).waitFor()
    const links = () => page.locator('.markdown a').evaluateAll((links) => links.map(({ href }) => href))
    await eventually(links, ['https://example.org/plan', 'https://example.org/a.png'])
    // A chart under the pointer fades all its lines but one.
    await page.mouse.move(0, 0)
    await assertAccessible(page, 'dashboard', { auditsPhone: true })

    await button(cellOf(page, 'heat'), 'Show the table').click()
    await cellOf(page, 'heat').getByRole('grid').waitFor()
    await isSettled(page)
    deepEqual(await queryRows(node, `SELECT * FROM ${quote(DB)}.."copy"`), [])
  })
}

export function dashboard_keeps_its_variables_and_a_dragged_range_in_the_address(browser, node) {
  const lines = [`m,site=north,pump=p1 v=101 ${ago(60)}`, `m,site=south,pump=p"\${2} v=102 ${ago(60)}`]
  const pumps = reading(
    'm',
    '|> filter(fn: (r) => r.site == v.site) |> keep(columns: ["pump"]) |> distinct(column: "pump")',
  )
  const variables = [
    { name: 'pump', type: 'query', language: 'flux', query: pumps },
    { name: 'site', type: 'map', values: { Hill: 'north', Valley: 'south' } },
  ]
  const window = '|> map(fn: (r) => ({r with _value: int(v: v.windowPeriod) / 1000000000}))'
  const charts = inRows([
    cellWith('Single_Stat', 'flow', reading('m', '|> filter(fn: (r) => r.pump == v.pump)')),
    cellWith('Single_Stat', 'window', reading('m', window), { suffix: ' s' }),
    cellWith('Xy', 'chart', reading('m')),
  ])

  return withOpenDashboard(browser, node, lines, { charts, variables }, async (page, open) => {
    await open()
    await cellOf(page, 'flow').getByText('101', { exact: true }).waitFor()
    await cellOf(page, 'window').getByText('10 s').waitFor()

    await setting(page, 'site').selectOption('Valley')
    await setting(page, 'Time range').selectOption('24h')
    await reload(page)
    await cellOf(page, 'flow').getByText('102', { exact: true }).waitFor()
    await cellOf(page, 'window').getByText('240 s').waitFor()

    const plot = cellOf(page, 'chart').locator('.u-over')
    const { x, y, width } = await plot.boundingBox()
    await page.mouse.move(x + 0.2 * width, y + 10)
    await page.mouse.down()
    await page.mouse.move(x + 0.6 * width, y + 10, { steps: 4 })
    await page.mouse.up()
    await cellOf(page, 'window').getByText('No data').waitFor()
    await eventually(() => page.url(), /range=\d+-\d+/)

    await goBack(page)
    // The menu's link has the values of the variables only once they have loaded for this range.
    await cellOf(page, 'flow').getByText('102', { exact: true }).waitFor()
    await isSettled(page)
    await button(page, 'Menu of flow').click()
    await follow(page.getByRole('link', { name: 'Open in Query' }))
    await eventually(async () => (await tableRows(page)).map((row) => row.includes('102')), [true])
  })
}

export function cells_read_more_rows_than_a_table_and_stay_while_a_proxy_misses_the_node(browser, node) {
  const now = Date.now()
  const lines = Array.from(
    { length: 101_000 },
    (_, at) => `m,room=${at > 100_500 ? 'loft' : 'hall'} v=${at} ${nanoseconds(now - 200_000 + at)}`,
  )
  const values = reading('m', '|> keep(columns: ["_time", "_value", "room"])')
  const limits = [
    { type: 'min', hex: '#00ff00' },
    { type: 'max', hex: '#ff0000', value: 101_000 },
  ]
  const charts = inRows([cellWith('Gauge', 'dial', values, { colors: limits }), cellWith('Xy', 'chart', values)], 3)

  return withOpenDashboard(browser, node, lines, { charts }, async (page, open) => {
    await open()
    await cellOf(page, 'dial').getByText('100,999').waitFor()
    await cellOf(page, 'chart').getByText('loft').waitFor()
    await eventually(
      () => cellOf(page, 'dial').locator('path').last().getAttribute('style'),
      /(#ff0000|rgb\(255, 0, 0\)) 100%/,
    )

    const badGateway = { status: 502, contentType: 'text/html', body: '<html><h1>502 Bad Gateway</h1></html>' }
    await page.route('**/api/v2/query?*', (route) => route.fulfill(badGateway))
    await button(page, 'Refresh now').click()
    await cellOf(page, 'dial')
      .getByText(/^Old result .* does not answer/)
      .waitFor()
    await cellOf(page, 'dial').getByText('100,999').waitFor()
  })
}

export function tooltip_has_the_nearest_line_first_stays_on_the_screen_and_outlives_a_refresh(browser, node) {
  const times = [3500, 1800, 1].map(ago)
  const points = (room, value) => times.map((time) => `m,room=${room} v=${value} ${time}`)
  const charts = [cellWith('Xy', 'chart', reading('m'), { xPos: 10, width: 2, height: 3 })]

  const test = async (page, open) => {
    await open()
    const tooltip = page.getByRole('tooltip')
    const rows = () => tooltip.locator('p:has(b)').allTextContents()
    await cellOf(page, 'chart').getByText('loft').waitFor()
    await isSettled(page)
    const { x, y, width, height } = await cellOf(page, 'chart').locator('.u-over').boundingBox()

    await page.mouse.move(x + width / 2, y + 2)
    await eventually(rows, ['loft22', 'hall11'])
    const box = await tooltip.boundingBox()
    ok(box.x + box.width <= page.viewportSize().width)

    await write(node, points('shed', 15))
    await button(page, 'Refresh now').press('Enter')
    await eventually(rows, ['loft22', 'shed15', 'hall11'])
    await page.mouse.move(0, 0)
    await tooltip.waitFor({ state: 'detached' })

    await page.touchscreen.tap(x + width / 2, y + 0.7 * height)
    await eventually(async () => (await rows()).at(-1), 'loft22')
    await page.getByRole('heading', { name: 'chart' }).tap()
    await tooltip.waitFor({ state: 'detached' })
  }
  const lines = [...points('hall', 11), ...points('loft', 22)]
  return withOpenDashboard(browser, node, lines, { charts }, test, { hasTouch: true })
}

export function dashboard_opens_as_it_was_left_unless_a_link_says_otherwise_and_names_an_empty_variable_once(
  browser,
  node,
) {
  const variables = [
    { name: 'room', type: 'constant', values: ['hall', 'loft'] },
    { name: 'host', type: 'query', query: reading('none') },
  ]
  const inRoom = { query: reading('m', '|> filter(fn: (r) => r.room == v.room)'), language: 'flux' }
  const onHost = reading('m', '|> filter(fn: (r) => r.host == v.host)')
  const charts = inRows([
    { kind: 'Single_Stat', name: 'now', queries: [inRoom] },
    cellWith('Xy', 'one', onHost),
    cellWith('Xy', 'two', onHost),
  ])
  const lines = [`m,room=hall v=11 ${ago(60)}`, `m,room=loft v=22 ${ago(60)}`]

  return withOpenDashboard(browser, node, lines, { charts, variables }, async (page, open) => {
    const choices = () => Promise.all(['room', 'Time range'].map((name) => setting(page, name).inputValue()))
    await open()
    await cellOf(page, 'two').getByText('Needs a value for “host”').waitFor()
    await isSettled(page)
    equal(await page.getByText('“host” has no values').count(), 1)
    await setting(page, 'room').selectOption('loft')
    await setting(page, 'Time range').selectOption('6h')
    await goBack(page)
    await eventually(choices, ['loft', '1h'])
    await setting(page, 'Time range').selectOption('24h')

    const [, id] = /id=(\w+)/.exec(page.url())
    await visit(page, `${node.url}/orgs/0000000000000001/dashboards/${id}?lower=now()`)
    await cellOf(page, 'now').getByText('22', { exact: true }).waitFor()
    await eventually(choices, ['loft', '24h'])

    await go(page, 'dashboards', { id, 'v.room': 'shed' })
    await page.getByText('has no value “shed”, so “hall” is shown').waitFor()
    await eventually(choices, ['hall', '24h'])
    await button(page, 'Keep it').click()
    await eventually(() => page.getByText('has no value “shed”').count(), 0)

    await go(page, 'dashboards', { id, range: '1000-2000' })
    await eventually(choices, ['hall', '1000-2000'])
    await go(page, 'dashboards', { id })
    await eventually(choices, ['hall', '24h'])
  })
}

export function guessed_bucket_becomes_the_viewers_choice(browser, node) {
  const variables = [
    {
      name: 'bucket',
      type: 'query',
      query: 'import "array"\n// buckets()\narray.from(rows: [{_value: "a"}, {_value: "b"}])',
    },
    {
      name: 'host',
      type: 'query',
      query: 'import "array"\narray.from(rows: [{_value: "b"}]) |> filter(fn: (r) => r._value == v.bucket)',
    },
  ]
  const charts = inRows([cellWith('Xy', 'one', reading('m', '|> filter(fn: (r) => r.host == v.host)'))])

  return withOpenDashboard(browser, node, [`m v=1 ${ago(60)}`], { charts, variables }, async (page, open) => {
    await open()
    await eventually(() => page.url().includes('v.bucket=b'), true)
  })
}

export function long_dashboard_loads_four_near_cells_at_once_and_cancels_them_for_a_new_range(browser, node) {
  const cells = Array.from({ length: 30 }, (_, at) => cellWith('Single_Stat', `cell ${at}`, `${reading('m')} // ${at}`))

  return withOpenDashboard(browser, node, [`m v=7 ${ago(60)}`], { charts: inRows(cells, 4) }, async (page, open) => {
    const requests = []
    // The Query page, on which the test begins, may have requests of its own to cancel.
    const cancelledCount = () => requests.filter((request) => request.failure()).length
    let isHeld = true
    await page.route('**/api/v2/query?*', (route) => {
      requests.push(route.request())
      return isHeld ? undefined : route.continue()
    })

    await open()
    await eventually(() => requests.length, 4)
    await setting(page, 'Time range').selectOption('6h')
    await eventually(() => [requests.length, cancelledCount()], [8, 4])

    isHeld = false
    await setting(page, 'Time range').selectOption('24h')
    await cellOf(page, 'cell 8').getByText('7', { exact: true }).waitFor()
    const hasAskedForLast = () => requests.some((request) => request.postData()?.includes('// 29'))
    await isSettled(page)
    equal(hasAskedForLast(), false)

    await cellOf(page, 'cell 29').scrollIntoViewIfNeeded()
    await cellOf(page, 'cell 29').getByText('7', { exact: true }).waitFor()
    ok(requests.every((request) => request.url().endsWith('read_only=true')))

    await write(node, [`m v=8 ${ago(30)}`])
    await setting(page, 'Refresh').selectOption('1')
    await cellOf(page, 'cell 0').scrollIntoViewIfNeeded()
    await cellOf(page, 'cell 0').getByText('8', { exact: true }).waitFor()
  })
}
