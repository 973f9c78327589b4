// The first minutes with a new node.
import { equal, ok } from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { assertAccessible } from '../accessibility.mjs'
import { button, field, queryRows, tile, typePassword } from '../admin.mjs'
import { go, reload, withPage } from '../browser.mjs'
import { withConsole } from '../session.mjs'
import { assertAbsent, eventually } from '../waiting.mjs'

function runInShell(command, { user, password }) {
  // In a terminal, curl would prompt for the password.
  const withPassword = command.replace(`--user '${user}'`, `--user '${user}:${password}'`)
  return promisify(execFile)('sh', ['-c', withPassword], { env: { ...process.env, no_proxy: '*' } })
}

export const empty_overview_shows_commands_that_send_the_first_point = (browser, node) =>
  withConsole(browser, node, async (page) => {
    const csvLink = page.getByRole('link', { name: 'Import a CSV file', exact: true })
    equal(await csvLink.getAttribute('href'), '#/write')
    await assertAccessible(page, 'overview-empty')
    const commands = (await page.locator('.first .command code').first().textContent()).split('\n')
    await runInShell(commands[0], node)
    await page.getByRole('heading', { name: 'No points yet' }).waitFor()
    await eventually(() => page.locator('.first .command code').first().textContent(), commands[1])
    await runInShell(commands[1], node)
    await reload(page)
    await assertAbsent(csvLink, {
      after: page.getByRole('row', { name: 'demo' }).locator('[data-label=Rows]', { hasText: /^1/ }),
    })
  }).finally(() => node.query('DROP DATABASE demo'))

export async function first_admin_is_created_in_a_form(browser, node) {
  if (!node.user) return 'needs authentication'
  await node.query(`DROP USER "${node.user}"`)
  const restoreAdmin = () =>
    node.query(`CREATE USER "${node.user}" WITH PASSWORD '${node.password}' WITH ALL PRIVILEGES`)
  return withPage(browser, node.url, async (page) => {
    await go(page, 'storage')
    await page.getByRole('heading', { name: 'Create the first admin' }).waitFor()
    await field(page, 'Name').fill(node.user)
    await typePassword(page, node.password)
    ok(!(await page.content()).includes(`'${node.password}'`), 'the password is shown')
    await assertAccessible(page, 'first-admin')
    await button(page, 'Create admin and sign in').click()
    await button(page, 'Sign out').waitFor()
    await go(page, 'overview')
    await tile(page, 'Leader', 'single node').waitFor()
    equal(String(await queryRows(node, 'SHOW USERS')), `${node.user},true`)
  }).finally(restoreAdmin)
}
