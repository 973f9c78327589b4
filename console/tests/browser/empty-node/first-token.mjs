// The way from a new node without authentication to its first token.
import { deepEqual } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { button, field, queryRows, submit, typePassword } from '../admin.mjs'
import { follow, withPage } from '../browser.mjs'
import { assertAbsent } from '../waiting.mjs'

export async function first_token_asks_for_an_admin_before_its_form(browser, node) {
  if (node.user) return 'a node with authentication has an admin'

  await node.query("CREATE DATABASE first; CREATE USER admin WITH PASSWORD 'no admin'")
  return withPage(browser, node.url, async (page) => {
    const notice = page.getByRole('region', { name: 'Authentication' })
    await notice.getByText('enabled = true').waitFor()
    await follow(notice.getByRole('link', { name: 'tokens' }))

    const dialog = page.getByRole('dialog')
    await button(page, 'New token…').click()
    await assertAbsent(dialog.getByRole('checkbox'), { after: dialog.getByText('admin exists and is no admin') })
    await assertAccessible(page, 'token-admin')

    await field(dialog, 'Name').fill('owner')
    await typePassword(dialog, 'a long password')
    await button(dialog, 'Create admin and continue').click()
    await dialog.getByLabel('write first', { exact: true }).check()
    await button(dialog, 'Create token').click()
    await dialog.getByText('does not check this token yet').waitFor()
    await submit(page, 'Done')
    await page.getByRole('row', { name: 'owner' }).getByText('write first, ').waitFor()
    deepEqual(await queryRows(node, 'SHOW USERS'), [
      ['admin', false],
      ['owner', true],
    ])
  }).finally(() => node.query('DROP DATABASE first; DROP USER admin; DROP USER owner'))
}
