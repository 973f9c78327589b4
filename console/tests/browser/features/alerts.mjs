// The way from the template of an alert to its receiver.
import { deepEqual, equal } from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { assertAccessible } from '../accessibility.mjs'
import { button, field, quote, submit } from '../admin.mjs'
import { go } from '../browser.mjs'
import { DB, nanoseconds, write } from '../exploring.mjs'
import { call, NAME, replace, runNow, script, startFromTemplate, withTasks } from '../task-page.mjs'

const KEY = 'key-of-the-webhook'

/**
 * Runs a test with the bucket for the states of alerts, and a receiver at the origin that the node allows. The receiver
 * answers with its `status`.
 */
async function withReceiver(node, test) {
  const { origins } = await call(node, 'GET', '/origins')
  const origin = origins.find((text) => text.startsWith('http://127.0.0.1:'))
  if (!origin) throw new Error('add a free port of http://127.0.0.1 to notifications.allowed_origins')

  const receiver = { origin, status: 200, messages: [] }
  const server = createServer(async (request, response) => {
    const { attachments } = await json(request)
    receiver.messages.push([request.url, attachments[0].color, attachments[0].text])
    response.writeHead(receiver.status).end()
  })
  await once(server.listen(new URL(origin).port, '127.0.0.1'), 'listening')
  try {
    await node.query('CREATE DATABASE alerts')
    await test(receiver)
  } finally {
    server.close()
    await node.query('DROP DATABASE alerts')
  }
}

async function setWebhook(page, url) {
  await button(page, 'Set a secret…').click()
  await field(page.getByRole('dialog'), 'Name').fill('webhook')
  await field(page.getByRole('dialog'), 'Value').fill(url)
  await assertAccessible(page, 'task-secret')
  await submit(page, 'Set secret')
}

export const the_threshold_template_tells_each_change_once_and_shows_a_message_that_was_refused = (browser, node) =>
  withReceiver(node, (receiver) =>
    withTasks(browser, node, async (page) => {
      const sending = page.getByRole('region', { name: 'Sending' })
      await startFromTemplate(page, 'Threshold alert')
      await sending.getByText(receiver.origin).waitFor()
      await setWebhook(page, `${receiver.origin}/${KEY}`)
      await sending.getByText('webhook', { exact: true }).waitFor()

      // No scheduled run must come between those of the test.
      await replace(page, ['every: 1m', 'every: 1h, offset: 1000h'])
      await script(page).press('Control+Enter')
      await page.getByRole('heading', { name: NAME }).waitFor()
      const firstRunMs = Date.now()
      await runNow(page, 'succeeded')
      await runNow(page, 'succeeded')
      deepEqual(receiver.messages.splice(0), [[`/${KEY}`, 'danger', 'a: v is 95']])

      // The state is apart from the readings, and from that of other tasks and buckets.
      const rows = async (statement) => (await node.query(statement)).results[0].series[0].values
      deepEqual(await rows(`SHOW MEASUREMENTS ON ${quote(DB)}`), [['m']])
      deepEqual(await rows('SHOW FIELD KEYS ON alerts'), [[`${NAME}: ${DB} m v above 90`, 'boolean']])

      // These points are older than the last run, and their messages are refused at first.
      const late = nanoseconds(firstRunMs - 1000)
      await write(node, [`m,host=a v=20i ${late}`, `m,host=b v=99i ${late}`])
      receiver.status = 404
      await runNow(page, '2 not delivered')
      const refused = receiver.messages.splice(0)
      receiver.status = 200
      await runNow(page, 'succeeded')
      await runNow(page, 'succeeded')
      deepEqual(receiver.messages, refused)
      deepEqual(refused, [
        [`/${KEY}`, 'good', 'a: v is 20'],
        [`/${KEY}`, 'danger', 'b: v is 99'],
      ])

      await page.getByText(/^Not delivered: 2 in all.*last status 404/).waitFor()
      await assertAccessible(page, 'task-undelivered')
      equal((await page.content()).includes(KEY), false)
      await go(page, 'tasks')
      await page.getByText('not delivered', { exact: true }).waitFor()
    }),
  )
