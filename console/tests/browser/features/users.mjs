// The Users page, and what users with few privileges see.
import { deepEqual, equal, ok } from 'node:assert/strict'
import { randomSource } from '../../random.mjs'
import { assertAccessible } from '../accessibility.mjs'
import { asUser, button, field, isAllowed, quote, queryRows, submit, typePassword } from '../admin.mjs'
import { go, reload } from '../browser.mjs'
import { DATABASE, HOSTILE } from '../node.mjs'
import { signIn, withConsole } from '../session.mjs'
import { assertAbsent, eventually, isSettled } from '../waiting.mjs'

const ACCOUNT = { user: `${HOSTILE} "ü'\\`, password: 'first-password' }
const USER = quote(ACCOUNT.user)
const ODD_PASSWORD = `hidden '"\\ $time: ü`
const DATABASES = ['__proto__', `a  "b'; ${HOSTILE}`]
const SHOWN_PRIVILEGES = { 'no access': undefined, read: 'READ', write: 'WRITE', 'read and write': 'ALL PRIVILEGES' }

const createUser = (node) => node.query(`CREATE USER ${USER} WITH PASSWORD '${ACCOUNT.password}'`)
const dropUser = (node) => node.query(`DROP USER ${USER}`).catch(() => {})
const hasUser = async (node) => (await queryRows(node, 'SHOW USERS')).some(([name]) => name === ACCOUNT.user)
const menu = (page) => page.locator('#pages section a').allTextContents()

async function assertPasswordHidden(page) {
  await isSettled(page)
  const traces = await page.evaluate(() => [location.href, document.body.outerHTML, JSON.stringify(localStorage)])
  ok(!traces.join().includes('hidden \\') && !traces.join().includes("hidden '"), 'the password is shown or stored')
}

export const users_are_created_given_passwords_and_dropped = (browser, node) =>
  withConsole(browser, node, async (page) => {
    const dialog = page.getByRole('dialog')
    const signsIn = (password) => isAllowed(asUser(node, { ...ACCOUNT, password }).query('SHOW DATABASES'))
    const fillNewUser = async () => {
      await button(page, 'New user…').click()
      await field(dialog, 'Name').fill(ACCOUNT.user)
      await typePassword(dialog, ODD_PASSWORD)
    }
    await go(page, 'users')
    await fillNewUser()
    await dialog.getByText(`CREATE USER ${USER} WITH PASSWORD [REDACTED]`).waitFor()
    await assertPasswordHidden(page)
    await assertAccessible(page, 'users-new')
    equal(await hasUser(node), false)
    await submit(page, 'Create user')
    ok((await hasUser(node)) && (await signsIn(ODD_PASSWORD)))

    await fillNewUser()
    await button(dialog, 'Create user').click()
    await dialog.getByRole('alert').getByText('already exists').waitFor()
    await button(dialog, 'Cancel').click()
    await button(page, 'New user…').click()
    await eventually(() => field(dialog, 'Name').inputValue(), ACCOUNT.user)
    equal(await field(dialog, 'Password').inputValue(), '')
    await button(dialog, 'Cancel').click()

    await button(page, `Password of ${ACCOUNT.user}`).click()
    await typePassword(dialog, `${ODD_PASSWORD}2`)
    await assertPasswordHidden(page)
    await submit(page, 'Set password')
    deepEqual([await signsIn(`${ODD_PASSWORD}2`), await signsIn(ODD_PASSWORD)], [true, !node.user])

    await button(page, `Drop user ${ACCOUNT.user}`).click()
    await submit(page, 'Drop user')
    equal(await hasUser(node), false)
    if (!node.user) return
    await button(page, `Drop user ${ACCOUNT.user}`).waitFor({ state: 'detached' })
    await button(page, `Drop user ${node.user}`).click()
    await dialog.getByText('is the only admin').waitFor()
    await eventually(() => button(dialog, 'Drop user').isDisabled(), true)
  }).finally(() => dropUser(node))

/** Compares the chosen privileges with the stored ones and, with authentication, with what the node allows. */
async function assertPrivileges(node, { isAdmin, chosen }) {
  const stored = new Map(await queryRows(node, `SHOW GRANTS FOR ${USER}`))
  equal(new Map(await queryRows(node, 'SHOW USERS')).get(ACCOUNT.user), isAdmin)
  const client = asUser(node, ACCOUNT)
  for (const [database, label] of chosen) {
    equal(stored.get(database) ?? 'NO PRIVILEGES', SHOWN_PRIVILEGES[label] ?? 'NO PRIVILEGES')
    if (!node.user) continue
    const read = await isAllowed(client.query(`SHOW MEASUREMENTS ON ${quote(database)}`))
    const write = await isAllowed(client.send(`/write?db=${encodeURIComponent(database)}`, 'm v=1'))
    deepEqual([read, write], [isAdmin || label.includes('read'), isAdmin || label.includes('write')])
  }
}

/** The user's open tab must offer what the node allows. */
async function assertMenu(page, step, { isAdmin, chosen }) {
  const has = (word) => isAdmin || [...chosen.values()].some((label) => label.includes(word))
  const expected = { Query: has('read'), Schema: has('read'), Write: has('write'), Users: isAdmin, Storage: isAdmin }
  // A new address makes the page ask for its privileges. Until it has them, an entry may be missing for an earlier reason.
  await go(page, 'overview', { step })
  await isSettled(page)
  for (const [name, isShown] of Object.entries(expected)) {
    const entry = page.locator('#pages').getByRole('link', { name, exact: true })
    await entry.waitFor({ state: isShown ? 'visible' : 'detached' })
  }
}

async function changeRandomly(page, pick, model) {
  const dialog = page.getByRole('dialog')
  await button(page, `Privileges of ${ACCOUNT.user}`).click()
  const mustChange = pick(DATABASES)
  for (const [database, current] of model.chosen) {
    const select = dialog.locator('.grants label', { hasText: database }).locator('select')
    await select.locator('option:checked', { hasText: new RegExp(`^${current}$`) }).waitFor({ state: 'attached' })
    const label = pick(Object.keys(SHOWN_PRIVILEGES).filter((label) => database !== mustChange || label !== current))
    await select.selectOption({ label })
    model.chosen.set(database, label)
  }
  model.isAdmin = pick([true, false, false])
  await dialog.getByRole('checkbox').setChecked(model.isAdmin)
}

export async function random_grants_match_what_the_node_allows(browser, node) {
  const forAll = (verb) => node.query(DATABASES.map((name) => `${verb} DATABASE ${quote(name)}`).join(';'))
  const run = (pick, userPage) =>
    withConsole(browser, node, async (page) => {
      const model = { isAdmin: false, chosen: new Map(DATABASES.map((name) => [name, 'no access'])) }
      await go(page, 'users')
      for (let step = 0; step < 5; step++) {
        await changeRandomly(page, pick, model)
        if (step === 4) await assertAccessible(page, 'users-privileges')
        await submit(page, 'Change privileges')
        await assertPrivileges(node, model)
        if (userPage) await assertMenu(userPage, step, model)
      }
    })
  await forAll('CREATE')
  await createUser(node)
  const { pick } = randomSource()
  const test = node.user
    ? withConsole(browser, node, (userPage) => run(pick, userPage), { account: ACCOUNT })
    : run(pick)
  await test.finally(() => Promise.all([dropUser(node), forAll('DROP')]))
}

export async function readers_see_only_what_they_may_use(browser, node) {
  if (!node.user) return 'needs authentication'
  await createUser(node)
  await node.query(`GRANT READ ON "${DATABASE}" TO ${USER}`)
  const test = async (page) => {
    await page.getByRole('row', { name: DATABASE }).getByText('read').waitFor()
    await page.getByText(/^healthy$/).waitFor()
    await assertAccessible(page, 'overview-reader')
    await eventually(() => menu(page), ['Overview', 'Query', 'Schema', 'Running', 'Continuous queries'])
    const refused = []
    page.on('response', (response) => response.status() === 403 && refused.push(response.url()))
    const assertReadOnly = async (name, parameters, text) => {
      await go(page, name, parameters)
      await assertAbsent(page.locator('main :is(a, button)', { hasText: /^(Drop|New|Rename|Alter)\b/ }), {
        after: page.locator('main').getByText(text),
      })
    }
    await assertReadOnly('schema', {}, 'month')
    await assertReadOnly('schema', { db: DATABASE, measurement: 'cpu' }, 'usage')
    await assertReadOnly('schema', { db: 'other' }, 'requires the READ privilege on other')
    await assertReadOnly('continuous', {}, HOSTILE)
    await assertReadOnly('write', {}, 'requires the WRITE privilege')
    await assertReadOnly('users', {}, 'requires admin privileges')
    deepEqual(refused, [])

    await button(page, 'Sign out').click()
    await button(page.getByRole('dialog'), 'Close').click()
    await page.getByText('This node requires authentication').waitFor()
    deepEqual(await menu(page), [])
    await button(page.locator('main'), 'Sign in').click()
    await signIn(page, node)
    await go(page, 'users')
    await button(page, 'New user…').waitFor()
  }
  return withConsole(browser, node, test, { account: ACCOUNT }).finally(() => dropUser(node))
}

export async function admins_may_change_their_own_password_and_role(browser, node) {
  if (!node.user) return 'needs authentication'
  await createUser(node)
  await node.query(`GRANT ALL PRIVILEGES TO ${USER}`)
  const test = async (page) => {
    await go(page, 'users')
    await button(page, `Password of ${ACCOUNT.user}`).click()
    await typePassword(page.getByRole('dialog'), ODD_PASSWORD)
    await submit(page, 'Set password')
    await reload(page)
    await button(page, `Privileges of ${ACCOUNT.user}`).click()
    await page.getByRole('checkbox').uncheck()
    await page.getByRole('combobox', { name: DATABASE }).selectOption({ label: 'read' })
    await submit(page, 'Change privileges')
    await page.getByText('requires admin privileges').waitFor()
    deepEqual(await queryRows(node, `SHOW GRANTS FOR ${USER}`), [[DATABASE, 'READ']])
  }
  return withConsole(browser, node, test, { account: ACCOUNT }).finally(() => dropUser(node))
}
