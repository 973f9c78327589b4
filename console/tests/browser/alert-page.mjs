// Helpers for the tests of alerts.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { button } from './admin.mjs'
import { follow, go } from './browser.mjs'
import { DB, nanoseconds, withExplorer, write } from './exploring.mjs'
import { call, callApi } from './task-page.mjs'
import { eventually } from './waiting.mjs'

/** A name that would be code in a script, and an element in a page. */
export const ODD = `<img src=x> "q" \\d \${x}`
const ESCAPED = ODD.replace(/[ =]/g, '\\$&')

/** Points of the series `ODD` and `cellar`. An alert is calm again at once if all are more than five minutes old. */
export const writeValues = (node, minutesAgo, [odd, cellar]) => {
  const time = nanoseconds(Date.now() - minutesAgo * 60_000)
  return write(node, [`air,room=${ESCAPED} ${ESCAPED}=${odd} ${time}`, `air,room=cellar ${ESCAPED}=${cellar} ${time}`])
}

export const card = (page, name) => page.getByRole('region', { name, exact: true })

export const NEW_ALERT = { new: '1', db: DB, measurement: 'air' }

export const form = (page) => page.getByRole('form', { name: 'Alert' })
export const input = (page, name) => form(page).getByRole('textbox', { name: new RegExp(`^${name}`) })
export const select = (page, name) => form(page).getByRole('combobox', { name })
const heading = (page, name) => page.getByRole('heading', { name, exact: true })
export const seriesRow = (page, name) => card(page, name).locator('tbody tr')

/** The form has saved once it has made way for the list. */
export async function save(page, action, { isPaused = false } = {}) {
  // Without this run, the alert's schedule would do the same work within the deadline.
  const isRun = (request) => request.method() === 'POST' && request.url().endsWith('/runs')
  await Promise.all([isPaused || page.waitForRequest(isRun), button(page, action).click()])
  await heading(page, 'Alerts').waitFor()
}

export const preview = (page) => page.getByRole('region', { name: 'Preview' })

export const openAlert = (page, name) => follow(card(page, name).getByRole('link', { name, exact: true }))

export const alertTasks = async (node) =>
  (await call(node, 'GET', '')).tasks.filter(({ flux }) => flux.includes('hyperbytedb/alert'))

export const organizationPath = async (node) => `orgs/${(await callApi(node, 'GET', 'orgs')).orgs[0].id}`

export const secretNames = async (node) =>
  (await callApi(node, 'GET', `${await organizationPath(node)}/secrets`)).secrets

/** Waits for all requested runs, and then shows the Alerts page with their results. */
export async function showAfterRuns(page, node) {
  for (const { id } of await alertTasks(node)) {
    const isWaiting = async () =>
      (await call(node, 'GET', `/${id}/runs`)).runs.some((run) => run.status === 'scheduled')
    await eventually(isWaiting, false)
  }
  await go(page, 'alerts')
  await page.getByRole('heading', { name: 'Alerts', exact: true }).waitFor()
  // As after a return to the tab, which saves waiting for the next refresh.
  await page.evaluate(() => document.dispatchEvent(new Event('visibilitychange')))
}

/** Listens at the origin that the node allows. The receiver answers with its `status`. */
async function startReceiver(node) {
  const { origins } = await call(node, 'GET', '/origins')
  const origin = origins.find((text) => text.startsWith('http://127.0.0.1:'))
  if (!origin) throw new Error('add a free port of http://127.0.0.1 to notifications.allowed_origins')

  const server = createServer(async (request, response) => {
    receiver.messages.push({ path: request.url, ...(await json(request)) })
    response.writeHead(receiver.status).end()
  })
  const receiver = { origin, status: 204, messages: [], close: () => server.close() }
  await once(server.listen(new URL(origin).port, '127.0.0.1'), 'listening')
  return receiver
}

/** Runs a test with a receiver and two series, of which `ODD` is above 30. Removes all that alerts have created. */
export async function withAlerts(browser, node, test, options) {
  const receiver = await startReceiver(node)
  const fill = async () => {
    await writeValues(node, 40, [22, 11])
    await writeValues(node, 20, [35, 12])
  }
  try {
    await withExplorer(browser, node, fill, (page) => test(page, receiver), options)
  } finally {
    receiver.close()
    for (const { id } of await alertTasks(node)) await call(node, 'DELETE', `/${id}`)
    await callApi(node, 'POST', `${await organizationPath(node)}/secrets/delete`, { secrets: await secretNames(node) })
    await node.query('DROP DATABASE alerts')
  }
}
