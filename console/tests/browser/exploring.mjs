// Helpers for tests of the query page.
import { quote } from './admin.mjs'
import { go } from './browser.mjs'
import { withConsole } from './session.mjs'

export const DB = 'explorer "tests"'
const QUOTED_DB = quote(DB)

export const editor = (page) => page.getByLabel('Statements')
export const setting = (page, name) => page.getByRole('combobox', { name })
export const tree = (page) => page.getByRole('region', { name: 'Measurements' })

/** The texts of the table's visible rows. */
export const tableRows = (page) =>
  page
    .locator('.grid .body [role=row]')
    .evaluateAll((rows) =>
      rows.map((row) => [...row.querySelectorAll('[role=gridcell]')].map((cell) => cell.textContent)),
    )

export const write = (node, lines, rp = '') =>
  node.send(`/write?${new URLSearchParams({ db: DB, rp })}`, lines.join('\n'))

export const nanoseconds = (ms) => `${ms}000000`

/** Opens the query page on a new database with a second policy, `rollup`. `fill` writes the points. */
export async function withExplorer(browser, node, fill, test, options) {
  await node.query(
    `CREATE DATABASE ${QUOTED_DB}; CREATE RETENTION POLICY rollup ON ${QUOTED_DB} DURATION INF REPLICATION 1`,
  )
  try {
    await fill()
    const open = async (page) => {
      await go(page, 'query', { db: DB })
      await tree(page).waitFor()
      await test(page)
    }
    await withConsole(browser, node, open, options)
  } finally {
    await node.query(`DROP DATABASE ${QUOTED_DB}`)
  }
}
