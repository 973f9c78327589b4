// Helpers for tests of the Write page.
import { go } from './browser.mjs'
import { withConsole } from './session.mjs'

/** Drops a file on the page. `content` is text or bytes. */
export async function dropFile(page, name, content) {
  const dataTransfer = await page.evaluateHandle(
    ([name, bytes]) => {
      const transfer = new DataTransfer()
      transfer.items.add(new File([new Uint8Array(bytes)], name))
      return transfer
    },
    [name, [...Buffer.from(content)]],
  )
  await page.locator('.drop').dispatchEvent('drop', { dataTransfer })
  await page.locator('.drop').getByText(name, { exact: true }).waitFor()
}

/** Waits until the preview reflects all choices. */
export const previewIsCurrent = (page) => page.locator('.import[aria-busy=false]').waitFor()

/** The columns of the preview, each as `name: role` or `name: field type`. */
export async function previewColumns(page) {
  await previewIsCurrent(page)
  return page.locator('.import-table thead').evaluate(({ rows: [names, controls] }) =>
    [...names.cells].map((name, index) => {
      const cell = controls.cells[index]
      const choices = [...cell.querySelectorAll('select')].map((select) => select.value)
      return `${name.textContent}: ${choices.join(' ') || cell.textContent}`
    }),
  )
}

export const choose = (page, label, value) => page.getByLabel(label, { exact: true }).selectOption(value)

/** Runs a test on the Write page, with a database of its own. */
export async function withWritePage(browser, node, db, test, options) {
  await node.query(`CREATE DATABASE "${db}"`)
  try {
    return await withConsole(
      browser,
      node,
      async (page) => {
        await go(page, 'write', { db })
        return test(page, () => page.getByRole('button', { name: `Write to ${db}` }).click())
      },
      options,
    )
  } finally {
    await node.query(`DROP DATABASE "${db}"`)
  }
}

export const answer = (page, name) => page.getByRole('button', { name, exact: true }).click()
