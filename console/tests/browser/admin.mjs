// Helpers for the tests of the Overview, Users and Schema pages.
import { Node } from './node.mjs'

export const quote = (name) => `"${name.replace(/["\\]/g, '\\$&')}"`

export const button = (parent, name) => parent.getByRole('button', { name, exact: true })

export const field = (parent, name) => parent.getByLabel(new RegExp(`^${name}`))

/** The value of an Overview tile, once it has this text. */
export const tile = (page, name, text) =>
  page.locator('.tiles > div', { has: page.getByText(name, { exact: true }) }).locator('dd', { hasText: text })

export const queryRows = async (node, statement) => (await node.query(statement)).results[0].series?.[0].values ?? []

/** Submits the open dialog and waits until it has closed. */
export async function submit(page, action) {
  const dialog = page.getByRole('dialog').filter({ has: button(page, action) })
  await button(dialog, action).click()
  await dialog.waitFor({ state: 'detached' })
}

export async function typePassword(form, password) {
  await field(form, 'Password').fill(password)
  await field(form, 'Repeat password').fill(password)
}

/** The same node, with another user's credentials. */
export function asUser(node, { user, password }) {
  const headers = { Authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}` }
  return Object.assign(new Node(node.url), { headers })
}

/** Whether the node carries out a request. Anything but a refusal fails the test. */
export const isAllowed = (request) =>
  request.then(
    () => true,
    (error) => {
      if (!/: 40[13] /.test(error.message)) throw error
      return false
    },
  )
