// Uses the page behind a load balancer that sends each request to the next member: node tests/balancer.mjs URL…
// The URLs have an administrator, as in http://admin:secret@…, and the cluster has the database `shared`.
import { deepEqual, equal } from 'node:assert/strict'
import { button } from './browser/admin.mjs'
import { go, openBrowser, reload, withPage } from './browser/browser.mjs'
import { Node } from './browser/node.mjs'
import { withProxy } from './browser/proxy.mjs'
import { signIn } from './browser/session.mjs'
import { assertAbsent, eventually } from './browser/waiting.mjs'

const members = process.argv.slice(2).map((url) => new Node(url))
let turn = 0

const storedKeys = (page) => page.evaluate(() => JSON.parse(Object.values(sessionStorage)[0]).keys)

async function statusesOf(keys) {
  const headers = { Authorization: `Session ${keys.join(',')}` }
  const answers = await Promise.all(members.map(({ url }) => fetch(`${url}/api/v1/session`, { headers })))
  return answers.map(({ status }) => status)
}

async function visitTwoPages(page) {
  await go(page, 'users')
  await page.getByRole('rowheader', { name: members[0].user }).waitFor()
  await go(page, 'overview')
  await assertAbsent(page.getByRole('dialog'), { after: page.getByRole('link', { name: 'shared' }) })
}

/** Each member knows only its own clients and its own uses of a token, and both pages say so. */
async function visitClientsAndTokens(page) {
  const permissions = [{ action: 'write', resource: { type: 'buckets' } }]
  const { token } = await members[0].send(
    '/api/v2/authorizations',
    JSON.stringify({ description: 'porch', permissions }),
  )
  for (const [index, { url }] of members.entries()) {
    const headers = { Authorization: `Token ${token}`, 'User-Agent': `sensor-${index}` }
    const write = () => fetch(`${url}/api/v2/write?bucket=shared`, { method: 'POST', headers, body: 'air v=1 4312' })
    await eventually(async () => (await write()).status, 204, 'the member knows the token')
  }

  await go(page, 'clients')
  await page.getByText('Each node of the cluster lists only its own clients').waitFor()
  await page.getByText('If the client has no clock').waitFor()
  const agents = await page.getByText(/^sensor-\d$/).allTextContents()
  equal(new Set(agents).size, 1)

  await go(page, 'tokens')
  await page
    .getByRole('row', { name: /^porch/ })
    .getByText(/(now|ago) on this node$/)
    .waitFor()
}

async function test(page) {
  await signIn(page, members[0])
  deepEqual(await statusesOf(await storedKeys(page)), [200, 200, 200])
  await reload(page)
  await visitTwoPages(page)
  await visitClientsAndTokens(page)

  // A member that has restarted knows no session, and the page has no password any more.
  const headers = { Authorization: `Session ${(await storedKeys(page)).join(',')}` }
  equal((await fetch(`${members[0].url}/api/v2/signout`, { method: 'POST', headers })).status, 204)
  await visitTwoPages(page)

  const keys = await storedKeys(page)
  await button(page, 'Sign out').click()
  await eventually(() => statusesOf(keys), [401, 401, 401], 'each session has ended')
}

const browser = await openBrowser()
await withProxy(
  (path) => members[turn++ % members.length].url + path,
  (origin) => withPage(browser, origin, test),
).finally(() => browser.close())
