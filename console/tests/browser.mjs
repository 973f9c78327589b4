// Uses the page in a browser, in front of a running node: node tests/browser.mjs URL [ROWS]
// ROWS is how large the large tables are. A user in the URL (http://admin:secret@…) says that the node wants to know
// who asks; then, signing in is tested.
import { openBrowser } from './browser/browser.mjs'
import { fill, Node } from './browser/node.mjs'
import * as asking from './browser/asking.mjs'
import * as large from './browser/large.mjs'
import * as origins from './browser/origins.mjs'
import * as pages from './browser/pages.mjs'
import * as prefix from './browser/prefix.mjs'
import * as signingIn from './browser/signing-in.mjs'
import * as sql from './browser/sql.mjs'
import * as writing from './browser/writing.mjs'

async function run(url, rows) {
  const node = new Node(url)
  const tests = Object.entries(
    node.user ? signingIn : { ...pages, ...asking, ...sql, ...writing, ...prefix, ...origins, ...large },
  )
  const browser = await openBrowser()
  const remove = await fill(node, Number(rows))
  let failed = 0
  for (const [name, test] of tests) {
    const began = performance.now()
    const outcome = await test(browser, node).catch((error) => error)
    const took = `${((performance.now() - began) / 1000).toFixed(1)} s`
    const isFailed = outcome instanceof Error
    failed += Number(isFailed)
    console.log(isFailed ? `FAILED ${name} (${took})\n${outcome.message.trim()}` : `ok ${name} (${outcome ?? took})`)
  }
  await remove()
  await browser.close()
  console.log(`${tests.length - failed} passed, ${failed} failed`)
  return failed === 0
}

const [url, rows = '20000'] = process.argv.slice(2)
try {
  if (!url) throw new Error('which node? node tests/browser.mjs URL [ROWS]')
  process.exit((await run(url, rows)) ? 0 : 1)
} catch (error) {
  // Ends the browser, too.
  console.error(error.message)
  process.exit(1)
}
