// The Tasks page and its editor, with real runs.
import { deepEqual, equal, match } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { asUser, button, field, queryRows, quote, submit } from '../admin.mjs'
import { go } from '../browser.mjs'
import { DB, eventually, nanoseconds, setting, tableRows, withExplorer, write } from '../exploring.mjs'
import { HOSTILE } from '../node.mjs'

const NAME = `${HOSTILE} of the editor's tests`
const BUCKET = JSON.stringify(DB)
/** It is never due, so all its runs are requested ones. */
const OPTION = `option task = {name: "${NAME}", every: 100y}`
const SCRIPT = `${OPTION}\nfrom(bucket: ${BUCKET}) |> range(start: -1h)`

const script = (page) => page.getByLabel('Script', { exact: true })
const runs = (page) => page.getByRole('region', { name: 'Runs' }).locator('tbody tr')
const marked = (page) => page.locator('.error-marker').allTextContents()
const isSaved = (page) => page.getByRole('status').getByText('Saved', { exact: true }).waitFor()

async function call(node, method, path, body) {
  const url = `${node.url}/api/v2/tasks${path}`
  const response = await fetch(url, { method, headers: node.headers, body: JSON.stringify(body) })
  if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`)
  return response.status === 204 ? undefined : response.json()
}

const storedTasks = async (node) => (await call(node, 'GET', `?${new URLSearchParams({ name: NAME })}`)).tasks

/** Runs a test with two recent points, and deletes the tasks that it leaves. */
async function withTasks(browser, node, test) {
  const time = nanoseconds(Date.now() - 2000)
  const fill = () => write(node, [`m,host=a v=95i ${time}`, `m,host=b v=10i ${time}`])
  try {
    await withExplorer(browser, node, fill, test)
  } finally {
    for (const { id } of await storedTasks(node)) await call(node, 'DELETE', `/${id}`)
  }
}

async function replace(page, ...pairs) {
  const text = await script(page).inputValue()
  await script(page).fill(pairs.reduce((changed, [from, to]) => changed.replace(from, to), text))
}

async function startFromTemplate(page, template) {
  await go(page, 'tasks')
  await page.getByRole('link', { name: 'New task' }).click()
  await setting(page, 'Template').selectOption({ label: template })
  await page.waitForURL(/db=/)
  await replace(page, [/name: "[^"]*"/, `name: "${NAME}"`], ['"measurement"', '"m"'], ['"field"', '"v"'])
}

async function runNow(page, outcome) {
  const count = await runs(page).count()
  await button(page, 'Run now…').click()
  await page.getByRole('dialog').getByText('really writes').waitFor()
  await submit(page, 'Run now')
  await runs(page).nth(count).waitFor()
  await runs(page).filter({ hasText: 'requested' }).first().getByText(outcome, { exact: true }).waitFor()
}

export const a_task_is_created_mended_run_and_deleted = (browser, node) =>
  withTasks(browser, node, async (page) => {
    await startFromTemplate(page, 'Downsampling')
    // The run of a full hour must not come between those of the test.
    await replace(page, ['offset: 5m', 'offset: 1000h'], ['fn: mean', 'fn: maen'])
    await button(page, 'Create task').click()
    await page
      .getByRole('alert')
      .getByText(/^line 9, column 45: .*maen/)
      .waitFor()
    deepEqual(await marked(page), ['maen'])
    await assertAccessible(page, 'task-new')

    await replace(page, ['maen', 'mean'], ['+ "_hourly"', '+ r._value'])
    await button(page, 'Create task').click()
    await page.getByRole('heading', { name: NAME }).waitFor()
    await runNow(page, 'failed')
    await page.getByText('The last run failed: line 10').waitFor()
    match(await runs(page).first().innerText(), /line 10, column/)
    equal((await marked(page)).length, 1)
    await runs(page).first().getByText('Show').click()
    await runs(page).first().getByText('Started task').waitFor()
    await assertAccessible(page, 'task-failed')

    await replace(page, ['+ r._value', '+ "_hourly"'])
    await page.getByText("makes you the task's owner").waitFor()
    equal(await button(page, 'Run now…').isDisabled(), true)
    await button(page, 'Save').click()
    await isSaved(page)
    await button(runs(page).first(), 'Retry…').click()
    await submit(page, 'Run again')
    await runs(page).first().getByText('succeeded').waitFor()
    deepEqual(await marked(page), [])
    await go(page, 'query', { db: DB, q: 'SELECT host, v FROM m_hourly' })
    const values = async () => (await tableRows(page)).map((row) => row.slice(-2).join(' '))
    await eventually(values, ['a 95', 'b 10'])

    await go(page, 'tasks')
    await page.getByRole('link', { name: NAME }).click()
    await button(page, 'Delete…').click()
    equal((await storedTasks(node)).length, 1)
    await submit(page, 'Delete task')
    await page.getByRole('heading', { name: 'Tasks' }).waitFor()
    deepEqual(await storedTasks(node), [])
  })

export const the_threshold_template_of_a_task_writes_levels = (browser, node) =>
  withTasks(browser, node, async (page) => {
    await startFromTemplate(page, 'Threshold alert')
    await replace(page, ['every: 1m', 'every: 1000w'])
    await script(page).press('Control+Enter')
    await page.getByRole('heading', { name: NAME }).waitFor()
    await runNow(page, 'succeeded')
    const rows = await queryRows(node, `SELECT host, _level, _message FROM ${quote(DB)}..statuses`)
    deepEqual(rows.map(([, ...cells]) => cells).sort(), [
      ['a', 'crit', 'v is 95'],
      ['b', 'ok', 'v is 10'],
    ])
  })

export const saving_a_task_sends_only_changes_and_asks_before_it_overwrites = (browser, node) =>
  withTasks(browser, node, async (page) => {
    const { id } = await call(node, 'POST', '', { flux: SCRIPT })
    const patches = []
    page.on('request', (request) => request.method() === 'PATCH' && patches.push(request.postDataJSON()))
    await go(page, 'tasks', { id })
    equal(await button(page, 'Save').isDisabled(), true)
    await field(page, 'Description').fill('mine')
    await button(page, 'Save').click()
    await isSaved(page)
    await button(page, 'Pause').click()
    await button(page, 'Resume').waitFor()
    equal(await field(page, ' ?Active').isChecked(), false)
    equal(await button(page, 'Run now…').isDisabled(), true)
    await button(page, 'Resume').click()
    await button(page, 'Pause').waitFor()

    const mine = `${SCRIPT} // mine`
    await script(page).fill(mine)
    await go(page, 'overview')
    await page.getByRole('heading', { name: 'Overview' }).waitFor()
    await call(node, 'PATCH', `/${id}`, { flux: `${SCRIPT} // theirs` })
    await go(page, 'tasks', { id })
    equal(await script(page).inputValue(), mine)
    await button(page, 'Save').click()
    await page.getByRole('dialog').getByText('// theirs').waitFor()
    await submit(page, 'Cancel')
    await button(page, 'Save').click()
    await submit(page, 'Overwrite script')
    await isSaved(page)
    deepEqual(patches, [{ description: 'mine' }, { status: 'inactive' }, { status: 'active' }, { flux: mine }])
  })

export const text_that_is_typed_while_a_task_is_saved_is_kept = (browser, node) =>
  withTasks(browser, node, async (page) => {
    await go(page, 'query', { db: DB, lang: 'flux', q: SCRIPT })
    await page.getByRole('link', { name: 'Save as task' }).click()
    equal(await script(page).inputValue(), SCRIPT)
    deepEqual(await storedTasks(node), [])
    await page.route('**/api/v2/tasks', async (route) => {
      await script(page).fill(`${SCRIPT} // later`)
      await route.continue()
    })
    await button(page, 'Create task').click()
    await page.getByRole('heading', { name: NAME }).waitFor()
    equal(await script(page).inputValue(), `${SCRIPT} // later`)
    equal((await storedTasks(node))[0].flux, SCRIPT)
    await button(page, 'Discard changes').click()
    await eventually(() => script(page).inputValue(), SCRIPT)
  })

export const a_waiting_run_of_a_task_can_be_canceled = (browser, node) =>
  withTasks(browser, node, async (page) => {
    // The first run would take minutes, so the second one waits. Deleting the task ends it.
    const flux = `import "generate"\n${OPTION}
      generate.from(count: 100000, fn: (n) => n, start: 2000-01-01, stop: 2001-01-01)
        |> filter(fn: (r) => length(arr: linearBins(start: float(v: r._value), width: 1.0, count: 100000)) == 0)`
    const { id } = await call(node, 'POST', '', { flux })
    await call(node, 'POST', `/${id}/runs`)
    await call(node, 'POST', `/${id}/runs`)
    await go(page, 'tasks', { id })
    await button(runs(page).first(), 'Cancel').click()
    await runs(page).getByText('canceled', { exact: true }).waitFor()
    await runs(page).getByText('waiting or running').waitFor()
    equal(await page.getByText('The last run failed').count(), 0)

    await go(page, 'tasks', { id: '../buckets' })
    await page.getByRole('alert').getByText('is not the id of a task').waitFor()
  })

export async function a_task_is_taken_over_only_with_the_script_that_was_shown(browser, node) {
  if (!node.user) return 'needs authentication'
  const account = { user: 'leaver', password: 'secret' }
  await withTasks(browser, node, async (page) => {
    await node.query(`CREATE USER ${account.user} WITH PASSWORD '${account.password}' WITH ALL PRIVILEGES`)
    try {
      const { id, ownerID } = await call(asUser(node, account), 'POST', '', { flux: SCRIPT })
      await go(page, 'tasks', { id })
      await button(page, 'Take over…').click()
      await call(asUser(node, account), 'PATCH', `/${id}`, { flux: `${SCRIPT} // unseen` })
      await button(page.getByRole('dialog'), 'Take over').click()
      await page.getByRole('alert').getByText('has just been changed').waitFor()
      await submit(page, 'Cancel')
      equal((await storedTasks(node))[0].ownerID, ownerID)
    } finally {
      await node.query(`DROP USER ${account.user}`)
    }

    await eventually(() => script(page).inputValue(), `${SCRIPT} // unseen`)
    await button(page, 'Take over…').click()
    await submit(page, 'Take over')
    await runNow(page, 'succeeded')
  })
}
