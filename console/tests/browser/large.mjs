// Tables as large as ROWS, of which the page must render only a part.
import { go, isAnswered, withPage } from './browser.mjs'
import { DATABASE } from './node.mjs'

/** Enough for what a screen shows, and far less than one for each row. */
const ELEMENTS_MAX = 5000

/** Runs in the page, and counts the elements that it renders from now on, including those that it removes again. */
function countElements() {
  window.rendered = new Set()
  const observer = new MutationObserver((changes) => {
    for (const added of changes.flatMap((change) => [...change.addedNodes])) {
      if (!(added instanceof Element)) continue
      for (const element of [added, ...added.querySelectorAll('*')]) window.rendered.add(element)
    }
  })
  observer.observe(document.body, { childList: true, subtree: true })
}

async function measured(browser, node, name, parameters, isShown) {
  return withPage(browser, node.url, async (page) => {
    await page.evaluate(countElements)
    await go(page, name, { db: DATABASE, ...parameters })
    await isShown(page)
    const count = await page.evaluate(() => window.rendered.size)
    if (count === 0 || count > ELEMENTS_MAX) throw new Error(`the page rendered ${count} elements`)
    return `${count} elements`
  })
}

const asked = (browser, node, q) => measured(browser, node, 'query', { q }, isAnswered)
const opened = (browser, node, name, text) =>
  measured(browser, node, name, { measurement: 'machines' }, (page) => page.getByText(text).first().waitFor())

export const many_rows = (browser, node) => asked(browser, node, 'SELECT * FROM rows')
export const many_series = (browser, node) => asked(browser, node, 'SELECT last(v) FROM machines GROUP BY *')
export const many_names = (browser, node) => asked(browser, node, 'SHOW SERIES')
export const the_schema_of_many_series = (browser, node) => opened(browser, node, 'schema', 'float')
export const the_cardinality_of_many_series = (browser, node) =>
  opened(browser, node, 'cardinality', 'Values with most series')

export const first_paint = (browser, node) =>
  withPage(browser, node.url, async (page) => {
    const paint = await page.waitForFunction(() => performance.getEntriesByName('first-contentful-paint')[0]?.startTime)
    return `${Math.round(await paint.jsonValue())} ms after the request`
  })
