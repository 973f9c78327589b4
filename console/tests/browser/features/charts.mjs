// What the charts and the table really show, read from the canvas.
import { ok } from 'node:assert/strict'
import { assertAccessible, PHONE } from '../accessibility.mjs'
import { DB, nanoseconds, tableRows, tree, withExplorer, write } from '../exploring.mjs'
import { go, isAnswered } from '../browser.mjs'
import { HOSTILE } from '../node.mjs'
import { eventually, isSettled } from '../waiting.mjs'

const MINUTE_MS = 60_000
const DAY_MS = 86_400_000
/** So much of a chart must be on a phone's first screen. */
const VISIBLE_CHART_PX = 150

/** The share of the plot's width in which a line is drawn. Grid lines are grey, and data lines have a colour. */
const drawnShare = (page) =>
  page.locator('.uplot').evaluate((plot) => {
    const canvas = plot.querySelector('canvas')
    const { data, width } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height)
    const columns = new Set()
    for (let index = 0; index < data.length; index += 4) {
      if (data[index + 3] > 60 && data[index + 2] - data[index] > 80) columns.add((index / 4) % width)
    }
    return columns.size / plot.querySelector('.u-over').clientWidth
  })

/** Makes the page record each label that it draws on a canvas. */
const recordLabels = (page) =>
  page.evaluate(() => {
    const { fillText } = CanvasRenderingContext2D.prototype
    CanvasRenderingContext2D.prototype.fillText = function (text, x, y) {
      this.canvas.labels ??= new Map()
      this.canvas.labels.set(text, { text, x, width: this.measureText(text).width })
      fillText.call(this, text, x, y)
    }
  })
const drawnLabels = (page) => page.locator('.uplot canvas').evaluate((canvas) => [...(canvas.labels?.values() ?? [])])

const series = (count, stepMs, line) =>
  Array.from({ length: count }, (_, index) => `${line(index)} ${nanoseconds(Date.now() - index * stepMs - 1000)}`)

export const charts_draw_sparse_points_tiny_values_and_long_ranges = (browser, node) => {
  const fill = () =>
    write(node, [
      ...series(60, MINUTE_MS, (index) => `cpu,host=a usage=${index % 7}`),
      ...series(60, MINUTE_MS, (index) => `outage usage=${index % 7}`).filter((_, index) => index < 15 || index > 45),
      ...series(1, MINUTE_MS, () => 'single usage=1'),
      ...series(30, DAY_MS, (index) => `tiny v=0.00000${1 + (index % 3)}`),
    ])
  return withExplorer(browser, node, fill, async (page) => {
    const example = await page.getByLabel('Statements').getAttribute('placeholder')
    const showsShare = async (measurement, min, max) => {
      await go(page, 'query', { db: DB, q: example.replace('cpu', measurement) })
      const isInLimits = (share) => (share > min && share < max) || share
      await eventually(async () => isInLimits(await drawnShare(page)), true, measurement)
    }
    await showsShare('cpu', 0.9, 1.1)
    await showsShare('outage', 0.4, 0.55)
    await showsShare('single', 0, 0.05)

    await recordLabels(page)
    await go(page, 'query', {
      db: DB,
      range: '30d',
      q: 'SELECT mean(v) FROM tiny WHERE $time GROUP BY time($interval)',
    })
    await eventually(async () => (await drawnLabels(page)).some(({ text }) => text === '0.000002'), true)
    const dates = (await drawnLabels(page)).filter(({ text }) => /^\d{4}-/.test(text)).sort((a, b) => a.x - b.x)
    ok(dates.length > 2)
    for (const [index, { x, width }] of dates.slice(1).entries()) ok(x - dates[index].x > width, 'dates overlap')
  })
}

export const results_disclose_merged_times_line_breaks_and_separate_scales = (browser, node) => {
  const fill = () =>
    write(node, [
      ...[1, 2, 3, 5_000_000].map((time) => `fast v=${time} ${time}`),
      'huge v=1.7e308 0\nhuge v=-1.7e308 9000000',
      'log text="first\nsecond" 0',
      ...series(9, MINUTE_MS, (index) => `host percent=${40 + index},bytes=${8e9 + index * 1e8}`),
    ])
  return withExplorer(
    browser,
    node,
    fill,
    async (page) => {
      await go(page, 'query', { db: DB, q: 'SELECT v FROM fast' })
      await page.getByText('The chart omits 2 values').waitFor()
      await eventually(async () => (await tableRows(page)).length, 4)
      await go(page, 'query', { db: DB, q: 'SELECT v FROM huge' })
      await page.getByText('too large or too small').waitFor()
      await go(page, 'query', { db: DB, q: 'SELECT text FROM log' })
      await eventually(() => tableRows(page), [['1970-01-01T00:00:00Z', 'first↵second']])
      await go(page, 'query', { db: DB, q: 'SELECT * FROM host' })
      await page.locator('.uplot').nth(1).waitFor()
      await eventually(
        () => page.locator('.u-series:not(:first-child) .u-label').allTextContents(),
        ['bytes', 'percent'],
      )
    },
    { timezoneId: 'UTC' },
  )
}

export const phone_shows_the_chart_without_scrolling_and_a_ranking_as_bars = (browser, node) => {
  const hosts = { small: 10, [HOSTILE.replace(/[ =]/g, '\\$&')]: 40 }
  const points = Object.entries(hosts).flatMap(([host, load]) => series(9, MINUTE_MS, () => `m,host=${host} v=${load}`))
  const test = async (page) => {
    await tree(page).getByRole('button', { name: 'm', exact: true }).click()
    await isAnswered(page)
    const { y } = await page.locator('.u-over').boundingBox()
    ok(y + VISIBLE_CHART_PX < PHONE.height, `the chart begins at ${y}`)
    await page.getByRole('button', { name: 'Show measurements and fields' }).click()
    await tree(page).getByLabel('Function').waitFor()

    await go(page, 'query', { db: DB, q: 'SELECT mean(v) FROM m GROUP BY host' })
    await eventually(() => page.locator('.bars .label').allTextContents(), [HOSTILE, 'small'])
    const ratio = ([long, short]) => Math.round(long.offsetWidth / short.offsetWidth)
    await eventually(() => page.locator('.track > span').evaluateAll(ratio), 4)
    await assertAccessible(page, 'ranking')
  }
  return withExplorer(browser, node, () => write(node, points), test, { viewport: PHONE })
}

export const legend_fits_a_phone_and_keeps_the_ends_of_long_names = (browser, node) => {
  const sensor = (end) => `sensor.shelly_plus_plug_s_${end}_${'wall_multisensor_'.repeat(3)}${end}`
  const lines = ['kitchen', 'cellar'].flatMap((end) =>
    series(9, MINUTE_MS, () => `W,entity_id=${sensor(end)} value=1234.5678`),
  )
  const test = async (page) => {
    await go(page, 'query', { db: DB, q: 'SELECT value FROM W WHERE $time GROUP BY entity_id' })
    const end = page.locator('.u-legend .end', { hasText: 'kitchen' })
    await end.waitFor()
    await page.locator('.u-over').hover()
    await isSettled(page)

    const middle = await page.locator('.u-legend .middle', { hasText: /^kitchen/ }).boundingBox()
    ok(middle.width > 60, `only ${middle.width} pixels show what tells the line apart`)

    const { x, width } = await end.boundingBox()
    ok(x > 0 && x + width < PHONE.width, `the end of the name is at ${x + width}`)
    await eventually(() => page.locator('.u-legend').evaluate((legend) => legend.scrollWidth - legend.clientWidth), 0)
  }

  return withExplorer(browser, node, () => write(node, lines), test, { viewport: PHONE })
}
