// Random clicks in the schema tree, in both languages, compared with a model that computes the results from the points.
// TEST_SEED selects other points and clicks, and TEST_CLICKS sets their number.
import { randomSource } from '../../random.mjs'
import { button } from '../admin.mjs'
import { editor, nanoseconds, setting, tree, withExplorer, write } from '../exploring.mjs'
import { HOSTILE } from '../node.mjs'
import { eventually } from '../waiting.mjs'

const CLICKS = Number(process.env.TEST_CLICKS ?? 24)
const ZONE = 'America/New_York'
/** The points span the start of daylight saving time in that zone. */
const START_MS = Date.UTC(2021, 2, 13, 5)
const MEASUREMENT = `it's "m" $time`
/** One name is both a tag and a field, and another is the alias of an aggregate. */
const TAGS = { [HOSTILE]: ["o'; --", 'a\\b', '$interval'], both: ['x', 'y"'] }
const FIELDS = ['bucket', 'both', 'mean_both']

const sum = (values) => values.reduce((total, value) => total + value, 0)
const middle = (sorted) => (sorted[sorted.length >> 1] + sorted[(sorted.length - 1) >> 1]) / 2
const FUNCTIONS = {
  mean: (values) => sum(values) / values.length,
  median: (values) => middle([...values].sort((a, b) => a - b)),
  min: (values) => Math.min(...values),
  max: (values) => Math.max(...values),
  sum,
  count: (values) => values.length,
  first: (values) => values[0],
  last: (values) => values.at(-1),
}

function randomPoints({ below, pick }) {
  return Array.from({ length: 60 }, (_, index) => ({
    time: START_MS + index * 4_000_000 + below(1000),
    tags: Object.fromEntries(Object.entries(TAGS).map(([tag, values]) => [tag, pick(values)])),
    fields: Object.fromEntries(FIELDS.map((field) => [field, below(400) / 4])),
  }))
}

function lineProtocol({ time, tags, fields }) {
  const pairs = (members) =>
    Object.entries(members).map((pair) => pair.map((part) => String(part).replace(/[ =,]/g, '\\$&')).join('='))
  return `${MEASUREMENT.replaceAll(' ', '\\ ')},${pairs(tags)} ${pairs(fields)} ${nanoseconds(time)}`
}

/** Each row as one text, with its cells in alphabetical order, because the languages order their columns differently. */
function normalized(rows) {
  const cellText = (cell) => (Number.isNaN(Number(cell)) ? cell : Number(cell).toFixed(6))
  return rows.map((row) => row.map(cellText).sort().join(' | ')).sort()
}

function expectedRows(points, { fields, filters, groupBy, aggregate }) {
  const groups = new Map()
  for (const point of points) {
    if (Object.entries(filters).some(([tag, values]) => values.length && !values.includes(point.tags[tag]))) continue
    const day = new Date(point.time).toLocaleDateString('sv-SE', { timeZone: ZONE })
    const midnight = `${day}T00:00:00${day > '2021-03-14' ? '-04:00' : '-05:00'}`
    const key = JSON.stringify([midnight, ...groupBy.map((tag) => point.tags[tag])])
    groups.set(key, [...(groups.get(key) ?? []), point])
  }
  const value = (members, field) => FUNCTIONS[aggregate](members.map((point) => point.fields[field]))
  return [...groups].map(([key, members]) => [...JSON.parse(key), ...fields.map((field) => value(members, field))])
}

const shownRows = (page) =>
  page.locator('[aria-label=Results][aria-busy=false]').evaluate((results) => {
    const rows = [...results.querySelectorAll('.body [role=row]')]
    const problems = [...results.querySelectorAll('[role=alert]')].map((alert) => [alert.textContent])
    return [
      ...problems,
      ...rows.map((row) => [...row.querySelectorAll('[role=gridcell]')].map((cell) => cell.textContent)),
    ]
  })

const toggle = (items, item) => (items.includes(item) ? items.splice(items.indexOf(item), 1) : items.push(item))

/** Each action changes the model and makes the same change in the page. */
function actions(page, model, { pick }) {
  const group = (name) => tree(page).getByRole('group', { name, exact: true })
  return [
    async () => {
      const field = pick(FIELDS.filter((name) => model.fields.length > 1 || name !== model.fields[0]))
      toggle(model.fields, field)
      await group('Fields')
        .getByRole('checkbox', { name: `${field} float`, exact: true })
        .click()
    },
    async () => {
      const tag = pick(Object.keys(TAGS))
      const value = pick(TAGS[tag])
      const countBefore = model.filters[tag].length
      toggle(model.filters[tag], value)
      // A second value switches the grouping on.
      const hasBecomeSeveral = countBefore === 1 && model.filters[tag].length === 2
      if (hasBecomeSeveral && !model.groupBy.includes(tag)) model.groupBy.push(tag)
      await group(`Values of ${tag}`).getByRole('checkbox', { name: value, exact: true }).click()
    },
    async () => {
      const tag = pick(Object.keys(TAGS))
      toggle(model.groupBy, tag)
      await button(tree(page), `Group by ${tag}`).click()
    },
    async () => {
      model.aggregate = pick(Object.keys(FUNCTIONS))
      await setting(page, 'Function').selectOption(model.aggregate)
    },
    async () => {
      model.isSql = !model.isSql
      await setting(page, 'Language').selectOption(model.isSql ? 'sql' : 'influxql')
    },
  ]
}

export const random_clicks_in_the_tree_give_the_results_of_a_model = (browser, node) => {
  const random = randomSource()
  const points = randomPoints(random)
  const test = async (page) => {
    await button(tree(page), `${MEASUREMENT} rollup`).click()
    await setting(page, 'Interval').selectOption('1d')
    for (const tag of Object.keys(TAGS)) await button(tree(page), tag).click()
    const model = { fields: ['both'], filters: { [HOSTILE]: [], both: [] }, groupBy: [HOSTILE], aggregate: 'mean' }
    const all = actions(page, model, random)
    for (let click = 0; click <= CLICKS; click++) {
      if (click > 0) await random.pick(all)()
      const expected = normalized(expectedRows(points, model))
      await eventually(async () => normalized(await shownRows(page)), expected, await editor(page).inputValue())
    }
  }
  const fill = () => write(node, points.map(lineProtocol), 'rollup')
  return withExplorer(browser, node, fill, test, { timezoneId: ZONE, viewport: { width: 1700, height: 900 } })
}
