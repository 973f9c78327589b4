// Every page with data: what it shows, whether it can be read, and whether a phone has room for it.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { go, withPage } from './browser.mjs'
import { pretendCluster } from './cluster.mjs'
import { DATABASE, HOSTILE } from './node.mjs'

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')

/** Pages, their parameters, and a text that is there once they have their data. */
const PAGES = [
  ['query', {}, HOSTILE],
  ['query', { db: DATABASE, q: `SELECT * FROM "${HOSTILE}"` }, HOSTILE],
  ['query', { db: DATABASE, q: 'SELECT mean(usage) FROM cpu WHERE $time GROUP BY time($interval), host' }, 'web-1'],
  [
    'query',
    { db: DATABASE, q: 'SHOW DATABASES; SELECT * FROM cpu LIMIT 9; SELECT x(y) FROM cpu' },
    'undefined function',
  ],
  ['schema', { db: DATABASE }, 'month'],
  ['schema', { db: DATABASE, measurement: HOSTILE }, 'string'],
  ['cardinality', { db: DATABASE, measurement: HOSTILE }, 'Values with most series'],
  ['write', { db: DATABASE }, 'drop it here'],
  ['statements', {}, 'Total time'],
  ['running', {}, 'Running'],
  ['continuous', {}, HOSTILE],
  ['subscriptions', {}, HOSTILE],
  ['cluster', {}, 'db3.example.com:8086 differs'],
  ['storage', {}, DATABASE],
  ['iceberg', {}, HOSTILE],
  ['licences', {}, 'preact'],
]

/** The status of a node whose last Iceberg export failed. */
const FAILED_EXPORT = {
  enabled: true,
  location: 's3://analytics/tables',
  interval_seconds: 3600,
  node_id: 2,
  exporter_node_id: 2,
  running_since: null,
  lag_seconds: 20_000,
  last_success: { started: '2026-01-01T00:00:00.000Z', node_id: 1 },
  last_run: {
    started: '2026-01-01T05:00:00.000Z',
    duration_seconds: 12.5,
    tables: 7,
    changed_tables: 3,
    failed_tables: 1,
    files: 4,
    bytes: 5_000_000,
    failures: [`db/autogen/m: ${HOSTILE}`],
    warnings: [],
  },
}

async function seriousFindings(page, options) {
  const { violations } = await page.evaluate(
    (options) => globalThis.axe.run({ ...options, resultTypes: ['violations'] }),
    options,
  )
  const serious = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical')
  return serious.map(({ id, help, nodes }) => `${id}: ${help}: ${nodes[0].html.slice(0, 200)}`)
}

/** What is wrong with the page that is open. */
async function faults(page) {
  await page.emulateMedia({ colorScheme: 'light' })
  const found = await seriousFindings(page, {})
  await page.emulateMedia({ colorScheme: 'dark' })
  found.push(
    ...(await seriousFindings(page, { runOnly: ['color-contrast'] })).map((finding) => `in the dark: ${finding}`),
  )
  await page.setViewportSize({ width: 380, height: 700 })
  // Charts follow the new width a moment later.
  await page
    .waitForFunction(() => document.scrollingElement.scrollWidth <= innerWidth, null, { timeout: 10_000 })
    .catch(() => found.push('it scrolls sideways on a phone'))
  await page.setViewportSize({ width: 1280, height: 800 })
  if (await page.locator('img').count()) found.push('a name became an element')
  return found
}

export const every_page_shows_its_data_to_everybody = (browser, node) =>
  withPage(browser, node.url, async (page) => {
    await go(page, 'iceberg')
    await page.getByText('iceberg.location').waitFor()
    await page.route('**/api/v1/iceberg', (route) => route.fulfill({ json: FAILED_EXPORT }))
    await pretendCluster(page)
    await page.evaluate(AXE)
    const found = []
    for (const [name, parameters, text] of PAGES) {
      await go(page, name, parameters)
      await page.getByText(text).filter({ visible: true }).first().waitFor()
      found.push(...(await faults(page)).map((fault) => `${name} ${JSON.stringify(parameters)}: ${fault}`))
    }
    if (found.length) throw new Error(found.join('\n'))
  })
