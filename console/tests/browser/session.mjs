// Opens the console on a node with or without authentication.
import { withPage } from './browser.mjs'

export async function signIn(page, { user, password }, { stays = false } = {}) {
  const form = page.getByRole('dialog', { name: 'Sign in' })
  await form.getByLabel('User').fill(user)
  await form.getByLabel('Password').fill(password)
  if (stays) await form.getByLabel('Stay signed in').check()
  await page.keyboard.press('Enter')
  await page.getByRole('button', { name: 'Sign out', includeHidden: true }).waitFor({ state: 'attached' })
}

/** Like `withPage`, but signs in first if the node requires it: as `account`, or else as the administrator. */
export const withConsole = (browser, node, test, { account = node, ...options } = {}) =>
  withPage(
    browser,
    node.url,
    async (page) => {
      if (node.user) await signIn(page, account)
      return test(page)
    },
    options,
  )
