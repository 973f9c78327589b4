// The Schema page: databases, retention policies, and measurements outside the default policy.
import { deepEqual, equal, ok } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { button, field, quote, queryRows, submit } from '../admin.mjs'
import { follow, go } from '../browser.mjs'
import { DATABASE, HOSTILE } from '../node.mjs'
import { withConsole } from '../session.mjs'
import { assertAbsent, eventually, isSettled } from '../waiting.mjs'

const NAME = `a  "b'.${HOSTILE}`
const POLICY = `roll-up "1h".${HOSTILE}`

/** The duration of each policy, followed by a star if it is the default. */
async function storedPolicies(node) {
  const policies = await queryRows(node, `SHOW RETENTION POLICIES ON ${quote(NAME)}`)
  return Object.fromEntries(
    policies.map(([name, duration, , , isDefault]) => [name, duration + (isDefault ? '*' : '')]),
  )
}

async function assertRefusedAsExisting(dialog, action) {
  await button(dialog, action).click()
  await dialog.getByRole('alert').getByText('already exists').waitFor()
}

export const schema_forms_create_and_alter_databases_and_policies = (browser, node) =>
  withConsole(browser, node, async (page) => {
    const dialog = page.getByRole('dialog')
    await button(page, 'New database…').click()
    await field(dialog, 'Name').fill(DATABASE)
    await assertRefusedAsExisting(dialog, 'Create database')
    await node.query('CREATE DATABASE former; ALTER DATABASE former RENAME TO renamed')
    await field(dialog, 'Name').fill('former')
    await button(dialog, 'Create database').click()
    await dialog.getByRole('alert').getByText('old name of a renamed database').waitFor()
    await node.query('DROP DATABASE former; DROP DATABASE renamed')
    await field(dialog, 'Name').fill(NAME)
    await field(dialog, 'Retention duration').fill('0d')
    await dialog.getByText('must be at least 1h').waitFor()
    await eventually(() => button(dialog, 'Create database').isDisabled(), true)
    await field(dialog, 'Retention duration').fill('52w')
    await dialog.getByText('keeps its points for 364 days').waitFor()
    await submit(page, 'Create database')

    await button(page, 'New retention policy…').click()
    await field(dialog, 'Name').fill('autogen')
    await field(dialog, 'Duration').fill('52w')
    await assertRefusedAsExisting(dialog, 'Create policy')
    await field(dialog, 'Name').fill(POLICY)
    await dialog.getByText(`Database: ${NAME}`).waitFor()
    await submit(page, 'Create policy')
    deepEqual(await storedPolicies(node), { autogen: '8736h0m0s*', [POLICY]: '8736h0m0s' })

    await button(page, `Alter policy ${POLICY}`).click()
    await field(dialog, 'Duration').fill('INF')
    await assertAbsent(dialog.getByText('deletes the points'), { after: dialog.getByText('DURATION INF') })
    // This is shorter than the shard duration, too.
    await field(dialog, 'Duration').fill('36h')
    await dialog.getByRole('checkbox').check()
    await dialog.getByText(/deletes the points .* older than 1 day 12 hours/).waitFor()
    await assertAccessible(page, 'schema-alter-policy')
    await submit(page, 'Alter policy')
    await page.getByRole('cell', { name: '1 day 12 hours' }).waitFor()

    await button(page, 'Alter policy autogen').click()
    await field(dialog, 'Duration').fill('60w')
    await node.query(`ALTER RETENTION POLICY autogen ON ${quote(NAME)} DURATION INF`)
    await button(dialog, 'Alter policy').click()
    await dialog.getByText('Somebody else has changed this policy').waitFor()
    await button(dialog, 'Cancel').click()
    deepEqual(await storedPolicies(node), { autogen: '0s', [POLICY]: '36h0m0s*' })

    await button(page, 'Drop policy autogen').click()
    await submit(page, 'Drop policy')
    deepEqual(await storedPolicies(node), { [POLICY]: '36h0m0s*' })
    await button(page, 'Drop database…').click()
    await submit(page, 'Drop database')
    await page.getByRole('link', { name: DATABASE, exact: true }).waitFor()
    await page.getByRole('link', { name: NAME }).waitFor({ state: 'detached' })
    ok(!(await queryRows(node, 'SHOW DATABASES')).flat().includes(NAME))
  }).finally(() => node.query(`DROP DATABASE ${quote(NAME)}`))

export async function schema_shows_measurements_of_every_policy(browser, node) {
  const write = (rp, lines) => node.send(`/write?${new URLSearchParams({ db: NAME, rp })}`, lines)
  await node.query(`CREATE DATABASE ${quote(NAME)}`)
  await node.query(`CREATE RETENTION POLICY ${quote(POLICY)} ON ${quote(NAME)} DURATION INF REPLICATION 1`)
  // The default policy has more measurements than are listed.
  await write('autogen', ['cpu,host=raw usage=1', ...Array.from({ length: 200 }, (_, n) => `m${n} v=1`)].join('\n'))
  await write(
    POLICY,
    'cpu,host=rolled mean_usage=1 1000000000\nhourly,site=oslo peak_power_of_the_second_inverter_in_watts=2i 1000000000',
  )
  await withConsole(browser, node, async (page) => {
    const fieldNames = () => page.getByRole('list', { name: 'Fields' }).getByRole('listitem').allTextContents()
    const rollUps = page.getByRole('list', { name: `Measurements in ${POLICY}` })
    await go(page, 'schema', { db: DATABASE })
    await page.getByRole('combobox', { name: 'Database' }).selectOption({ label: NAME.replace('  ', ' ') })
    await follow(rollUps.getByRole('link', { name: 'cpu' }))
    await page.getByRole('link', { name: 'rolled' }).waitFor()
    await page.getByText('mean_usage').waitFor()
    await isSettled(page)
    equal((await fieldNames()).length, 1)

    // A link without a policy finds the one that has the measurement.
    await go(page, 'schema', { db: NAME, measurement: 'hourly' })
    await page.getByRole('link', { name: 'oslo' }).waitFor()
    await page.getByText('peak').waitFor()
    const type = await page.getByRole('link', { name: 'integer' }).boundingBox()
    ok(type.height < 30, 'the type is wrapped')
    await assertAccessible(page, 'schema-roll-up')
    const explore = () => page.getByRole('link', { name: 'Explore', exact: true }).getAttribute('href')
    await eventually(explore, `#/query?${new URLSearchParams({ db: NAME, rp: POLICY, measurement: 'hourly' })}`)

    await button(page, 'Drop measurement…').click()
    await page.getByRole('dialog').getByText('in all retention policies').waitFor()
    await submit(page, 'Drop measurement')
    await rollUps.getByRole('link', { name: 'hourly' }).waitFor({ state: 'detached' })
    await go(page, 'schema', { db: NAME, measurement: 'hourly' })
    await page.getByText('has no measurement hourly').waitFor()
  }).finally(() => node.query(`DROP DATABASE ${quote(NAME)}`))
}
