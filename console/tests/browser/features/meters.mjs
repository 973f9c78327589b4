// Meters and sensors that write on change: the hint on an empty chart, the builder, and steps instead of ramps.
import { doesNotMatch, equal } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { button } from '../admin.mjs'
import { go } from '../browser.mjs'
import { DB, editor, nanoseconds, setting, tableRows, tree, withExplorer, write } from '../exploring.mjs'
import { assertAbsent, eventually } from '../waiting.mjs'

const HOUR_MS = 3_600_000

const hoursAgo = (hours, line) => `${line} ${nanoseconds(Date.now() - hours * HOUR_MS)}`
const values = async (page) => (await tableRows(page)).map((row) => row.at(-1))

/** Makes the page count the lines that its charts draw, and those of them that are slanted. */
const countLines = (page) =>
  page.evaluate(() => {
    globalThis.lines = { all: 0, slanted: 0 }
    for (const name of ['moveTo', 'lineTo']) {
      const draw = Path2D.prototype[name]
      Path2D.prototype[name] = function (x, y) {
        globalThis.lines.all += 1
        if (name === 'lineTo' && Math.abs(x - this.x) > 2 && Math.abs(y - this.y) > 2) globalThis.lines.slanted += 1
        Object.assign(this, { x, y })
        draw.call(this, x, y)
      }
    }
  })

export const empty_chart_of_a_quiet_sensor_leads_to_held_values_which_are_drawn_as_steps = (browser, node) => {
  const fill = () => write(node, [hoursAgo(9, 'target v=17'), hoursAgo(3, 'target v=21'), hoursAgo(2, 'target v=19')])
  return withExplorer(browser, node, fill, async (page) => {
    const select = 'SELECT last(v) FROM target WHERE $time GROUP BY time(1h)'
    await go(page, 'query', { db: DB, range: '1h', q: select })
    await page.getByText('fill(hold, 7d)').waitFor()
    await assertAccessible(page, 'held-values-hint')
    await go(page, 'query', { db: DB, range: '1h', q: `${select} fill(hold, 1m)` })
    await page.getByText('fill(hold, 7d)').waitFor({ state: 'detached' })
    await assertAbsent(page.getByText('fill(hold, 7d)'), { after: button(page, 'Show this range') })

    await countLines(page)
    await go(page, 'query', { db: DB, range: '6h', q: `${select} fill(hold, 7d)` })
    await eventually(async () => [...new Set(await values(page))], ['17', '21', '19'])
    await eventually(() => page.evaluate(() => globalThis.lines.all > 0), true)
    equal(await page.evaluate(() => globalThis.lines.slanted), 0)
    await go(page, 'query', { db: DB, range: '6h', q: `${select} fill(previous)` })
    await eventually(() => page.evaluate(() => globalThis.lines.slanted > 0), true)
  })
}

export const builder_offers_increase_and_held_values_only_for_influxql = (browser, node) => {
  const readings = [900, 901, 903, 907].map((value, index) => hoursAgo(4 - index, `gas v=${value}`))
  const test = async (page) => {
    const functionList = tree(page).getByLabel('Function')
    const holdList = tree(page).getByLabel('Hold values')
    await go(page, 'query', { db: DB, measurement: 'gas', range: '6h' })
    await tree(page).getByLabel('Interval').selectOption('1h')
    await functionList.selectOption('increase')
    await eventually(() => values(page), ['1', '2', '4'])
    await holdList.selectOption('7d')
    const firstNumbers = async () => (await values(page)).filter((value) => value !== 'null').slice(0, 5)
    await eventually(firstNumbers, ['0', '1', '2', '4', '0'])
    await assertAccessible(page, 'held-values-builder')

    await functionList.selectOption('sum')
    await eventually(() => holdList.inputValue(), 'off')
    await eventually(() => holdList.isDisabled(), true)

    await functionList.selectOption('increase')
    await holdList.selectOption('1d')
    await eventually(() => editor(page).inputValue(), /increase\(.*fill\(hold, 1d\)/s)
    await setting(page, 'Language').selectOption('flux')
    await page.getByText('Only InfluxQL has').waitFor()
    await eventually(() => functionList.inputValue(), 'mean')
    await assertAbsent(holdList, { after: functionList })
    doesNotMatch(await functionList.textContent(), /increase/)
    await eventually(() => values(page).then((all) => all.length), 4)
  }
  return withExplorer(browser, node, () => write(node, readings), test)
}
