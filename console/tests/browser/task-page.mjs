// Helpers for the tests of the Tasks page.
import { button, submit } from './admin.mjs'
import { follow, go } from './browser.mjs'
import { DB, nanoseconds, setting, withExplorer, write } from './exploring.mjs'
import { HOSTILE } from './node.mjs'
import { isRendered, isSettled } from './waiting.mjs'

export const NAME = `${HOSTILE} of the editor's tests`
const BUCKET = JSON.stringify(DB)
/** It is never due, so all its runs are requested ones. */
export const OPTION = `option task = {name: "${NAME}", every: 100y}`
export const SCRIPT = `${OPTION}\nfrom(bucket: ${BUCKET}) |> range(start: -1h)`

export const script = (page) => page.getByLabel('Script', { exact: true })
export const runs = (page) => page.getByRole('region', { name: 'Runs' }).locator('tbody tr')
export const marked = (page) => page.locator('.error-marker').allTextContents()
export const isSaved = (page) => page.getByRole('status').getByText('Saved', { exact: true }).waitFor()

export async function callApi(node, method, path, body) {
  const url = `${node.url}/api/v2/${path}`
  const response = await fetch(url, { method, headers: node.headers, body: JSON.stringify(body) })
  if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`)
  return response.status === 204 ? undefined : response.json()
}

export const call = (node, method, path, body) => callApi(node, method, `tasks${path}`, body)

export const storedTasks = async (node) => (await call(node, 'GET', `?${new URLSearchParams({ name: NAME })}`)).tasks

/** Runs a test with two recent points, and deletes the tasks that it leaves. */
export async function withTasks(browser, node, test) {
  const time = nanoseconds(Date.now() - 2000)
  const fill = () => write(node, [`m,host=a v=95i ${time}`, `m,host=b v=10i ${time}`])
  try {
    await withExplorer(browser, node, fill, test)
  } finally {
    for (const { id } of await storedTasks(node)) await call(node, 'DELETE', `/${id}`)
  }
}

export async function replace(page, ...pairs) {
  const text = await script(page).inputValue()
  await script(page).fill(pairs.reduce((changed, [from, to]) => changed.replace(from, to), text))
}

export async function startFromTemplate(page) {
  await go(page, 'tasks')
  await follow(page.getByRole('link', { name: 'New task' }))
  await setting(page, 'Database').selectOption(DB)
  await page.waitForURL(/db=/)
  await isRendered(page)
  await replace(page, [/name: "[^"]*"/, `name: "${NAME}"`], ['"measurement"', '"m"'], ['"field"', '"v"'])
}

export async function runNow(page, outcome) {
  await isSettled(page)
  const count = await runs(page).count()
  await button(page, 'Run now…').click()
  await page.getByRole('dialog').getByText('really writes').waitFor()
  await submit(page, 'Run now')
  await runs(page).nth(count).waitFor()
  await runs(page).filter({ hasText: 'requested' }).first().getByText(outcome, { exact: true }).waitFor()
}
