// The Tokens page.
import { deepEqual, equal } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { asUser, button, field, isAllowed, submit } from '../admin.mjs'
import { go } from '../browser.mjs'
import { DATABASE, HOSTILE } from '../node.mjs'
import { withConsole } from '../session.mjs'

export async function tokens_are_created_shown_once_and_revoked(browser, node) {
  if (!node.user) return 'needs authentication'
  await withConsole(browser, node, async (page) => {
    const dialog = page.getByRole('dialog')
    await go(page, 'tokens')
    await button(page, 'New token…').click()
    await field(dialog, 'Description').fill(HOSTILE)
    equal(await button(dialog, 'Create token').isDisabled(), true)
    await dialog.getByLabel(`read ${DATABASE}/autogen`, { exact: true }).check()
    await assertAccessible(page, 'tokens-new')
    await button(dialog, 'Create token').click()
    const token = await dialog.locator('code').textContent()
    await submit(page, 'Done')
    await page.getByRole('row', { name: HOSTILE }).getByText(`read ${DATABASE}/autogen, read all orgs`).waitFor()
    equal((await page.content()).includes(token), false)
    await assertAccessible(page, 'tokens')

    const holder = asUser(node, { user: 'anyone', password: token })
    const rights = async () => [
      await isAllowed(holder.query(`SELECT * FROM "${DATABASE}".autogen.cpu LIMIT 1`)),
      await isAllowed(holder.write(['refused v=1'])),
    ]
    deepEqual(await rights(), [true, false])
    await button(page, `Revoke token ${HOSTILE}`).click()
    await submit(page, 'Revoke token')
    await page.getByText('No tokens yet').waitFor()
    deepEqual(await rights(), [false, false])
  })
}
