// Every page with data: what it shows, whether it can be read, and whether a phone has room for it.
import { assertAccessible } from './accessibility.mjs'
import { go, withPage } from './browser.mjs'
import { pretendCluster } from './cluster.mjs'
import { DATABASE, HOSTILE } from './node.mjs'
import { eventually } from './waiting.mjs'

/** Pages, their parameters, and a text that is there once they have their data. */
const PAGES = [
  ['overview', {}, 'points/s'],
  ['query', {}, HOSTILE],
  ['query', { db: DATABASE, q: `SELECT * FROM "${HOSTILE}"` }, '1 row,'],
  ['query', { db: DATABASE, q: 'SELECT mean(usage) FROM cpu WHERE $time GROUP BY time($interval), host' }, 'web-1'],
  [
    'query',
    { db: DATABASE, q: 'SHOW DATABASES; SELECT * FROM cpu LIMIT 9; SELECT x(y) FROM cpu' },
    'undefined function',
  ],
  ['dashboards', {}, 'No dashboards yet'],
  ['alerts', {}, 'No alerts'],
  ['schema', { db: DATABASE }, 'month'],
  ['schema', { db: DATABASE, measurement: HOSTILE }, 'string'],
  ['cardinality', { db: DATABASE, measurement: HOSTILE }, 'Values with most series'],
  ['write', { db: DATABASE }, 'drop it here'],
  ['clients', {}, 'since it started'],
  ['statements', {}, 'Total time'],
  ['running', {}, 'No query is running'],
  ['continuous', {}, HOSTILE],
  ['tasks', {}, HOSTILE],
  ['subscriptions', {}, HOSTILE],
  ['streams', {}, 'No streams'],
  ['users', {}, 'No users yet'],
  ['tokens', {}, 'No tokens yet'],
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

export const every_page_shows_its_data_to_everybody = (browser, node) =>
  withPage(browser, node.url, async (page) => {
    await page.getByRole('heading', { name: 'Overview' }).waitFor()
    const links = () => page.locator('#pages a').evaluateAll((links) => links.map(({ hash }) => hash.slice(2)))
    await eventually(
      async () => new Set(await links()),
      new Set(PAGES.map(([name]) => name)),
      'every page of the menu must be covered',
    )
    await go(page, 'iceberg')
    await page.getByText('iceberg.location').waitFor()
    await page.route('**/api/v1/iceberg', (route) => route.fulfill({ json: FAILED_EXPORT }))
    await pretendCluster(page)
    for (const [index, [name, parameters, text]] of PAGES.entries()) {
      await go(page, name, parameters)
      await page.getByText(text).filter({ visible: true }).first().waitFor()
      await assertAccessible(page, `${name}-${index}`)
    }
  })
