// Pages of other origins. The browser resolves all names below .test and .lan to the listeners of these tests.
import { deepEqual, equal, ok } from 'node:assert/strict'
import { createServer } from 'node:http'
import { forward } from '../../forward.mjs'
import { go, isAnswered, openContext, withPage } from './browser.mjs'
import { DATABASE } from './node.mjs'

const VICTIM = 'console-victim'
const DROP = `DROP DATABASE "${VICTIM}"`

/** Serves a site while a test runs, and passes it the port. */
async function withSite(handle, test) {
  const server = createServer(handle)
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve))
  try {
    return await test(server.address().port)
  } finally {
    server.closeAllConnections()
    server.close()
  }
}

/** Opens an empty page at a host name, while the node has a database to lose. */
async function withPageAt(host, browser, node, test) {
  await node.query(`CREATE DATABASE "${VICTIM}"`)
  const context = await openContext(browser)
  const blank = (_, answer) => answer.writeHead(200, { 'Content-Type': 'text/html' }).end('<!doctype html><body>')
  try {
    await withSite(blank, async (port) => {
      const page = await context.newPage()
      await page.goto(`http://${host}:${port}/`)
      await test(page)
    })
  } finally {
    await context.close()
    await node.query(DROP)
  }
}

const hasVictim = async (node) => JSON.stringify(await node.query('SHOW DATABASES')).includes(VICTIM)
const nodeAt = (host, node) => `http://${host}:${new URL(node.url).port}`
const dropAt = (base) => `${base}/query?${new URLSearchParams({ q: DROP })}`

async function refusals(node) {
  const metrics = await (await fetch(`${node.url}/metrics`)).text()
  return Number(/requests_refused_total\{reason="origin"\} (\d+)/.exec(metrics)?.[1] ?? 0)
}

/** The ways in which a page can make the browser request a URL. They run in the page. */
const REQUESTS = {
  'cors GET': (url) => fetch(url).catch(() => {}),
  'cors POST': (url) => fetch(url, { method: 'POST' }).catch(() => {}),
  'no-cors POST': (url) => fetch(url, { method: 'POST', mode: 'no-cors' }).catch(() => {}),
  image: (url) => new Promise((onerror) => Object.assign(new Image(), { onerror, src: url })).then(() => {}),
}
const HIDDEN_REQUESTS = {
  'no-cors GET without a referrer': (url) =>
    fetch(url, { mode: 'no-cors', referrerPolicy: 'no-referrer' }).catch(() => {}),
  'no-cors POST with the origin null': (url) =>
    fetch(url, { method: 'POST', mode: 'no-cors', referrerPolicy: 'no-referrer' }).catch(() => {}),
  'image without a referrer': (url) =>
    new Promise((onerror) => Object.assign(new Image(), { onerror, referrerPolicy: 'no-referrer', src: url })).then(
      () => {},
    ),
  'frame without a referrer': (url) =>
    new Promise((onload) => {
      const frame = Object.assign(document.createElement('iframe'), { onload, referrerPolicy: 'no-referrer', src: url })
      document.body.append(frame)
    }).then(() => {}),
  'header of the console': (url) => fetch(url, { headers: { 'X-Hyperbytedb-Console': '1' } }).catch(() => {}),
}

export const a_foreign_page_cannot_drop_a_database = (browser, node) =>
  withPageAt('foreign.test', browser, node, async (page) => {
    // The browser sends Sec-Fetch headers to the first address only.
    for (const base of [node.url, nodeAt('db.lan', node)]) {
      for (const [name, send] of Object.entries({ ...REQUESTS, ...HIDDEN_REQUESTS })) {
        const before = await refusals(node)
        await page.evaluate(send, dropAt(base))
        ok(await hasVictim(node), `${name} to ${base} has dropped the database`)
        ok((await refusals(node)) > before, `${name} to ${base} has not reached the node`)
      }
    }
  })

export const a_foreign_page_cannot_read_or_write = (browser, node) =>
  withPageAt('foreign.test', browser, node, async (page) => {
    const read = (url) =>
      fetch(url).then(
        (answer) => answer.text(),
        () => 'blocked',
      )
    for (const path of ['/query?q=SHOW+DATABASES', `/api/v1/export?db=${VICTIM}`, '/metrics', '/console/'])
      equal(await page.evaluate(read, node.url + path), 'blocked', path)
    const write = (url) => fetch(url, { method: 'POST', mode: 'no-cors', body: 'm v=1' }).catch(() => {})
    await page.evaluate(write, `${node.url}/write?db=${VICTIM}`)
    deepEqual(await node.query(`SHOW MEASUREMENTS ON "${VICTIM}"`), { results: [{ statement_id: 0 }] })
  })

export const a_page_of_the_same_machine_can_drop_a_database = (browser, node) =>
  withPageAt('localhost', browser, node, async (page) => {
    for (const [name, send] of Object.entries(REQUESTS)) {
      await node.query(`CREATE DATABASE "${VICTIM}"`)
      await page.evaluate(send, dropAt(node.url))
      equal(await hasVictim(node), false, name)
    }
  })

/** After DNS rebinding, a foreign script runs in a page whose public name leads to the node. */
export const a_rebound_name_gets_no_data = (browser, node) =>
  withPageAt('foreign.test', browser, node, async (page) => {
    await page.goto(`${nodeAt('foreign.test', node)}/console/`)
    await page.getByText('server.allowed_origins').first().waitFor()
    const forged = { 'X-Hyperbytedb-Console': '1', 'X-Forwarded-For': '10.0.0.1', 'User-Agent': 'Telegraf' }
    const status = async ([path, options]) => (await fetch(path, options)).status
    for (const path of [dropAt(''), '/query?q=SHOW+DATABASES']) {
      for (const method of ['GET', 'POST']) {
        for (const options of [{}, { referrerPolicy: 'no-referrer' }, { referrer: '', headers: forged }])
          equal(await page.evaluate(status, [path, { method, ...options }]), 403, `${method} ${path}`)
      }
    }
    ok(await hasVictim(node))
  })

export const the_console_works_under_a_public_name_behind_a_proxy = (browser, node) => {
  // As nginx does by default.
  const proxy = (asked, answer) => {
    asked.headers.host = new URL(node.url).host
    forward(asked, answer, node.url + asked.url)
  }
  return withSite(proxy, (port) =>
    withPage(browser, `http://db.test:${port}`, async (page) => {
      await go(page, 'query', { db: DATABASE, q: 'SELECT last(usage) FROM cpu' })
      await isAnswered(page)
      await go(page, 'storage')
      await page.getByRole('link', { name: DATABASE }).first().waitFor()
    }),
  )
}

/** The page's tokenizer takes the slash for the start of a regular expression, and so misses the second statement. */
export const a_link_from_a_foreign_page_changes_nothing_until_confirmed = (browser, node) =>
  withPageAt('foreign.test', browser, node, async (page) => {
    const q = `SELECT usage::field / 2 FROM cpu LIMIT 1; ${DROP}`
    const href = `${node.url}/console/#/query?${new URLSearchParams({ db: DATABASE, q })}`
    await page.evaluate((href) => {
      document.body.append(Object.assign(document.createElement('a'), { href, textContent: 'Look' }))
    }, href)
    const answered = page.waitForResponse((answer) => answer.url().includes('chunked'))
    await page.getByRole('link').click()
    await (await answered).finished()
    ok(await hasVictim(node), 'the link has dropped the database')
    await page.getByRole('button', { name: 'Run' }).click()
    await page.getByRole('dialog').getByText(DROP).waitFor()
    ok(await hasVictim(node), 'the database was dropped before the confirmation')
    await page.getByRole('dialog').getByRole('button', { name: 'Run' }).click()
    await isAnswered(page)
    equal(await hasVictim(node), false)
  })
