// Opens the console on a node with or without authentication.
import { withPage } from './browser.mjs'

export async function signIn(page, { user, password }) {
  const form = page.getByRole('dialog', { name: 'Sign in' })
  await form.getByLabel('User').fill(user)
  await form.getByLabel('Password').fill(password)
  await form.getByLabel('Keep until this tab is closed').check()
  await page.keyboard.press('Enter')
  await form.waitFor({ state: 'detached' })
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
