// Uses the page in a browser, in front of a running node: node tests/browser.mjs URL [ROWS]
// ROWS is how large the large tables are. A user in the URL (http://admin:secret@…) says that the node wants to know
// who asks; then, signing in is tested. ONLY=REGEX selects tests by name. The node must have no databases.
import { readdirSync } from 'node:fs'
import { openBrowser } from './browser/browser.mjs'
import { fill, Node } from './browser/node.mjs'
import * as asking from './browser/asking.mjs'
import * as completion from './browser/completion.mjs'
import * as large from './browser/large.mjs'
import * as origins from './browser/origins.mjs'
import * as pages from './browser/pages.mjs'
import * as prefix from './browser/prefix.mjs'
import * as signingIn from './browser/signing-in.mjs'
import * as sql from './browser/sql.mjs'
import * as taskEditor from './browser/task-editor.mjs'

/** Features are tested with authentication. These take other paths without it, and so run in both modes. */
const DIFFER_BY_LOGIN = [
  'history_and_saved_queries_outlive_the_tab_without_passwords',
  'only_administrators_are_offered_to_kill_queries_of_others',
  'users_are_created_given_passwords_and_dropped',
  'display_keeps_itself_current_until_its_token_is_revoked',
  'random_grants_match_what_the_node_allows',
  'refused_delete_names_the_command_and_only_administrators_can_remove_readings',
]

/** The tests of all modules in a directory. */
async function testsIn(directory) {
  const base = new URL(`browser/${directory}/`, import.meta.url)
  const modules = await Promise.all(readdirSync(base).map((name) => import(new URL(name, base))))
  return modules.flatMap(Object.entries)
}

async function featuresFor(node) {
  const features = await testsIn('features')
  if (node.user || process.env.ONLY || process.env.FULL_SIZE === '1') return features

  const unknown = DIFFER_BY_LOGIN.find((listed) => !features.some(([name]) => name === listed))
  if (unknown) throw new Error(`no feature is named ${unknown}: correct DIFFER_BY_LOGIN`)
  return features.filter(([name]) => DIFFER_BY_LOGIN.includes(name))
}

/** Each failure waits for a deadline of minutes, so a broken page would otherwise keep its report for hours. */
const MAX_FAILURES = 3

async function run(url, rows) {
  const node = new Node(url)
  const selected = (tests) => tests.filter(([name]) => new RegExp(process.env.ONLY ?? '').test(name))
  const onEmptyNode = selected(await testsIn('empty-node'))
  const onFilledNode = selected([
    ...Object.entries(
      node.user
        ? signingIn
        : { ...pages, ...asking, ...sql, ...prefix, ...origins, ...large, ...completion, ...taskEditor },
    ),
    ...(await featuresFor(node)),
  ])
  const total = onEmptyNode.length + onFilledNode.length
  const browser = await openBrowser()
  let failed = 0
  let passed = 0
  let skipped = 0
  const runAll = async (tests) => {
    for (const [name, test] of tests) {
      if (failed >= MAX_FAILURES) return

      const began = performance.now()
      const outcome = await test(browser, node).catch((error) => error)
      const took = `${((performance.now() - began) / 1000).toFixed(1)} s`
      const isFailed = outcome instanceof Error
      failed += Number(isFailed)
      if (outcome === 'needs authentication' && !node.user) {
        skipped++
        console.log(`skipped ${name} (${outcome})`)
        continue
      }
      passed += Number(!isFailed)
      console.log(isFailed ? `FAILED ${name} (${took})\n${outcome.stack.trim()}` : `ok ${name} (${outcome ?? took})`)
    }
  }
  await runAll(onEmptyNode)
  const remove = await fill(node, Number(rows))
  await runAll(onFilledNode)
  await remove()
  await browser.close()
  console.log(`${passed} passed, ${failed} failed, ${skipped} skipped of ${total}`)
  return total > skipped && failed === 0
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
