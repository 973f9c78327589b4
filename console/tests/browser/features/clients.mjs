// The list of the clients that write.
import { ok } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { follow, go } from '../browser.mjs'
import { DATABASE, HOSTILE } from '../node.mjs'
import { withConsole } from '../session.mjs'

export async function overview_leads_to_a_client_with_a_problem_and_its_token_shows_its_last_use(browser, node) {
  if (!node.user) return 'needs authentication'

  const permissions = [{ action: 'write', resource: { type: 'buckets' } }]
  const create = (description) => node.send('/api/v2/authorizations', JSON.stringify({ description, permissions }))
  const tokens = [await create('porch'), await create('spare')]
  const headers = { Authorization: `Token ${tokens[0].token}`, 'User-Agent': HOSTILE }
  const body = `porch t=1 ${Math.floor(Date.now() / 1000)}`
  ok((await fetch(`${node.url}/api/v2/write?bucket=${DATABASE}`, { method: 'POST', headers, body })).ok)

  await fetch(`${node.url}/api/v2/write?bucket=${DATABASE}`, { method: 'POST', headers, body: 'broken' })
  const reset = { method: 'POST', headers: { ...headers, 'User-Agent': 'reset-clock' }, body: 'porch t=1 946684860' }
  ok((await fetch(`${node.url}/api/v2/write?bucket=${DATABASE}&precision=s`, reset)).ok)

  const test = async (page) => {
    await follow(page.getByRole('link', { name: /had a problem/ }))
    const first = page.getByRole('row').nth(1)
    for (const text of [HOSTILE, 'token porch', 'precision=s', 'time * 1000000000', node.url, 'cannot be parsed'])
      await first.getByText(text).waitFor()
    for (const text of [/^\d+ years ago$/, /years behind/])
      await page.getByRole('row', { name: 'reset-clock' }).getByText(text).waitFor()
    await assertAccessible(page, 'clients')

    await go(page, 'tokens')
    await page
      .getByRole('row', { name: /^porch/ })
      .getByText(/^now$| ago$/)
      .waitFor()
    await page
      .getByRole('row', { name: /^spare/ })
      .getByText(/^not since/)
      .waitFor()
  }
  await withConsole(browser, node, test).finally(async () => {
    await node.send(`/query?db=${DATABASE}`, new URLSearchParams({ q: 'DROP MEASUREMENT porch' }))
    for (const { links } of tokens) await fetch(node.url + links.self, { method: 'DELETE', headers: node.headers })
  })
}
