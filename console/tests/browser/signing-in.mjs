// A node that wants to know who asks.
import { go, withPage } from './browser.mjs'
import { DATABASE } from './node.mjs'

const READER = { user: 'console-reader', password: 'a "password" with ünusual: characters' }

const form = (page) => page.getByRole('dialog', { name: 'Sign in' })

async function enter(page, { user, password }) {
  await form(page).getByLabel('User').fill(user)
  await form(page).getByLabel('Password').fill(password)
  await page.keyboard.press('Enter')
}

export const a_wrong_password_is_named = (browser, node) =>
  withPage(browser, node.url, async (page) => {
    await enter(page, { user: node.user, password: 'wrong' })
    await form(page).getByRole('alert').waitFor()
    await enter(page, node)
    await page.getByRole('link', { name: DATABASE }).first().waitFor()
    await page.getByRole('button', { name: 'Sign out' }).click()
    await form(page).waitFor()
  })

export const a_reader_sees_what_is_granted = async (browser, node) => {
  const name = `"${READER.user}"`
  await node.query(`CREATE USER ${name} WITH PASSWORD '${READER.password}'; GRANT READ ON "${DATABASE}" TO ${name}`)
  await withPage(browser, node.url, async (page) => {
    await enter(page, READER)
    await page.getByRole('link', { name: DATABASE, exact: true }).waitFor()
    await go(page, 'query', { db: DATABASE, q: 'SELECT last(usage) FROM cpu' })
    await page.getByRole('grid').waitFor()
    await go(page, 'running')
    await page.getByText('No query is running').waitFor()
    await go(page, 'storage')
    await page.getByText('This page requires admin privileges').waitFor()
    await go(page, 'query', { db: DATABASE, q: 'DROP MEASUREMENT cpu' })
    await page.getByRole('button', { name: 'Run' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Run' }).click()
    await page.getByRole('alert').waitFor()
  }).finally(() => node.query(`DROP USER ${name}`))
}
