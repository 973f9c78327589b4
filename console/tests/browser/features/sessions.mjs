// Staying signed in, without a stored password.
import { deepEqual, equal, ok } from 'node:assert/strict'
import { button } from '../admin.mjs'
import { go, reload, visit, withPage } from '../browser.mjs'
import { DATABASE } from '../node.mjs'
import { withPrefix } from '../proxy.mjs'
import { signIn } from '../session.mjs'
import { eventually, isSettled } from '../waiting.mjs'

const form = (page) => page.getByRole('dialog', { name: 'Sign in' })
const isSignedIn = (page) => page.getByRole('link', { name: DATABASE }).first().waitFor()
const stored = (page) => page.evaluate(() => [...Object.values(localStorage), ...Object.values(sessionStorage)])

async function storedKeys(page) {
  return (await stored(page)).flatMap((text) => (text.startsWith('{"user"') ? JSON.parse(text).keys : []))
}

async function newTab(page, url) {
  const tab = await page.context().newPage()
  await visit(tab, `${url}/console/`)
  return tab
}

const withSession = (node, path, keys, method = 'GET') =>
  fetch(node.url + path, { method, headers: { Authorization: `Session ${keys.join(',')}` } })

export const session_outlives_a_reload_and_only_on_request_its_tab = async (browser, node) => {
  if (!node.user) return 'needs authentication'

  for (const stays of [false, true]) {
    await withPage(browser, node.url, async (page) => {
      await signIn(page, node, { stays })
      await reload(page)
      await isSignedIn(page)
      const texts = (await stored(page)).join()
      ok(!texts.includes(node.password) && !texts.includes(node.headers.Authorization.slice(6)), texts)
      deepEqual(await page.context().cookies(), [])

      const tab = await newTab(page, node.url)
      await (stays ? isSignedIn(tab) : form(tab).waitFor())
    })
  }
}

export const ended_session_is_replaced_only_while_a_tab_has_the_password = async (browser, node) => {
  if (!node.user) return 'needs authentication'

  await withPage(browser, node.url, async (page) => {
    await signIn(page, node, { stays: true })
    const tab = await newTab(page, node.url)
    await isSignedIn(tab)

    equal((await withSession(node, '/api/v2/signout', await storedKeys(page), 'POST')).status, 204)
    await go(tab, 'storage')
    await go(page, 'storage')
    await page.getByRole('heading', { name: 'Storage' }).waitFor()
    await eventually(() => page.evaluate(() => Object.values(localStorage).join()), /"keys":\["[^"]+","/)
    await isSignedIn(tab)
    await form(tab).waitFor({ state: 'detached' })

    await reload(page)
    await isSignedIn(page)
    await withSession(node, '/api/v2/signout', await storedKeys(page), 'POST')
    await go(page, 'users')
    await form(page).getByText('your session has ended').waitFor()
  })
}

export const signing_out_ends_the_sessions_and_passwords_of_all_tabs = async (browser, node) => {
  if (!node.user) return 'needs authentication'

  await withPage(browser, node.url, async (page) => {
    const [open, away] = [await newTab(page, node.url), await newTab(page, node.url)]
    for (const tab of [page, open, away]) await signIn(tab, node)
    const keys = [await storedKeys(page), await storedKeys(open)].flat()
    await away.goto('about:blank')

    const endings = [page, open].map((tab) => tab.waitForResponse('**/api/v2/signout'))
    await button(page, 'Sign out').click()
    await Promise.all(endings)
    await visit(away, `${node.url}/console/`)

    for (const tab of [page, open, away]) await form(tab).waitFor()
    deepEqual([keys.length, (await withSession(node, '/api/v1/session', keys)).status], [2, 401])
  })
}

export const token_signs_in_from_memory_and_opens_no_session = async (browser, node) => {
  if (!node.user) return 'needs authentication'

  const permissions = [{ action: 'read', resource: { type: 'buckets' } }]
  const { token, links } = await node.send('/api/v2/authorizations', JSON.stringify({ permissions }))
  await withPage(browser, node.url, async (page) => {
    await signIn(page, { user: node.user, password: token }, { stays: true })
    await isSignedIn(page)
    await isSettled(page)
    deepEqual(await stored(page), [])
    await reload(page)
    await form(page).waitFor()
  }).finally(() => fetch(node.url + links.self, { method: 'DELETE', headers: node.headers }))
}

export const session_behind_one_prefix_is_not_sent_behind_another = async (browser, node) => {
  if (!node.user) return 'needs authentication'

  await withPrefix(node, ['/first', '/second'], (origin) =>
    withPage(browser, origin, async (page) => {
      await visit(page, `${origin}/first/console/`)
      await signIn(page, node, { stays: true })
      await reload(page)
      await isSignedIn(page)

      await visit(page, `${origin}/second/console/`)
      await form(page).waitFor()
    }),
  )
}
