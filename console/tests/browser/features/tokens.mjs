// The Tokens page.
import { deepEqual, equal, ok } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { asUser, button, field, isAllowed, queryRows, quote, submit } from '../admin.mjs'
import { go } from '../browser.mjs'
import { DATABASE, HOSTILE } from '../node.mjs'
import { withConsole } from '../session.mjs'
import { eventually, isSettled } from '../waiting.mjs'

const BUCKET = `home "1" & ${HOSTILE}`

/** The values that the dialog shows under a name, beside a new token. */
const settings = (dialog, name) => dialog.locator(`dt:text-is("${name}") + dd code`)

/** Creates a token on the Tokens page, and leaves its dialog open. */
async function createToken(page, rights) {
  const dialog = page.getByRole('dialog')
  await button(page, 'New token…').click()
  for (const right of rights) await dialog.getByLabel(right, { exact: true }).check()
  await button(dialog, 'Create token').click()
  await settings(dialog, 'Token').waitFor()
}

/** Sends a request as a client of 2.x that has only the settings which the dialog shows. */
async function sendAsClient(dialog, path, body) {
  const [url, token, org, bucket] = await Promise.all(
    ['URL', 'Token', 'Organization', 'Bucket'].map((name) => settings(dialog, name).textContent()),
  )
  const headers = { Authorization: `Token ${token}`, 'Content-Type': 'application/vnd.flux' }
  const response = await fetch(`${url}${path}?${new URLSearchParams({ org, bucket })}`, {
    method: 'POST',
    headers,
    body,
  })
  const text = await response.text()
  ok(response.ok, `${path}: ${response.status} ${text}`)
  return text
}

export async function client_of_2x_finds_a_new_database_with_the_settings_beside_its_token(browser, node) {
  if (!node.user) return 'needs authentication'
  await withConsole(browser, node, async (page) => {
    const dialog = page.getByRole('dialog')
    await button(page, 'New database…').click()
    await field(dialog, 'Name').fill(DATABASE)
    await button(dialog, 'Create database').click()
    await dialog.getByRole('alert').getByText('already exists').waitFor()
    await field(dialog, 'Name').fill(BUCKET)
    await field(dialog, 'Retention duration').fill('30d')
    await dialog.getByText('for 30 days').waitFor()
    await assertAccessible(page, 'database-new')
    await submit(page, 'Create database')
    const [[, duration]] = await queryRows(node, `SHOW RETENTION POLICIES ON ${quote(BUCKET)}`)
    equal(duration, '720h0m0s')

    await go(page, 'tokens')
    await createToken(page, [`read ${BUCKET}`, `write ${BUCKET}`])
    await assertAccessible(page, 'tokens-created')
    await eventually(() => settings(dialog, 'Organization').textContent(), 'hyperbytedb')
    await eventually(() => settings(dialog, 'Bucket').allTextContents(), [BUCKET])

    // Home Assistant looks for its bucket in this list.
    const list = await sendAsClient(dialog, '/api/v2/query', 'buckets() |> keep(columns: ["name"])')
    ok(list.includes(`,"${BUCKET.replaceAll('"', '""')}"\r\n`), list)
    await sendAsClient(dialog, '/api/v2/write', 'air temperature=21.5')
    const [[, temperature]] = await queryRows(node, `SELECT temperature FROM ${quote(BUCKET)}..air`)
    equal(temperature, 21.5)
    await submit(page, 'Done')

    // The node lists at most 100 buckets at a time.
    const policies = Array.from({ length: 101 }, (_, index) => `p${index}`)
    const create = (policy) => `CREATE RETENTION POLICY ${policy} ON ${quote(BUCKET)} DURATION 1d REPLICATION 1`
    await node.query(policies.map(create).join(';'))

    await createToken(page, ['read all databases'])
    await isSettled(page)
    const buckets = await settings(dialog, 'Buckets').allTextContents()
    for (const name of [BUCKET, `${DATABASE}/autogen`, `${DATABASE}/month`]) ok(buckets.includes(name), name)
    for (const policy of policies) ok(buckets.includes(`${BUCKET}/${policy}`), policy)
  }).finally(async () => {
    await node.query(`DROP DATABASE ${quote(BUCKET)}`)
    await revokeAllTokens(node)
  })
}

async function revokeAllTokens({ url, headers }) {
  const { authorizations } = await (await fetch(`${url}/api/v2/authorizations`, { headers })).json()
  for (const { links } of authorizations) await fetch(url + links.self, { method: 'DELETE', headers })
}

export async function tokens_are_created_shown_once_and_revoked(browser, node) {
  if (!node.user) return 'needs authentication'
  await withConsole(browser, node, async (page) => {
    const dialog = page.getByRole('dialog')
    await go(page, 'tokens')
    await button(page, 'New token…').click()
    await field(dialog, 'Description').fill(HOSTILE)
    equal(await button(dialog, 'Create token').isDisabled(), true)
    await dialog.getByLabel(`read ${DATABASE} (retention policy autogen)`, { exact: true }).check()
    await assertAccessible(page, 'tokens-new')
    await button(dialog, 'Create token').click()
    const token = await settings(dialog, 'Token').textContent()
    await submit(page, 'Done')
    await page
      .getByRole('row', { name: HOSTILE })
      .getByText(`read ${DATABASE} (retention policy autogen), read all orgs`)
      .waitFor()
    await isSettled(page)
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
