// The Tasks page, with real runs.
import { deepEqual, equal } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { asUser, button, submit } from '../admin.mjs'
import { follow, go } from '../browser.mjs'
import { DB, tableRows } from '../exploring.mjs'
import {
  call,
  isSaved,
  marked,
  NAME,
  OPTION,
  replace,
  runNow,
  runs,
  SCRIPT,
  script,
  startFromTemplate,
  storedTasks,
  withTasks,
} from '../task-page.mjs'
import { assertAbsent, eventually, isSettled } from '../waiting.mjs'

export const a_task_is_created_mended_run_and_deleted = (browser, node) =>
  withTasks(browser, node, async (page) => {
    await startFromTemplate(page)
    // The run of a full hour must not come between those of the test.
    await replace(page, ['offset: 5m', 'offset: 1000h'], ['fn: mean', 'fn: maen'])
    await button(page, 'Create task').click()
    await page
      .getByRole('alert')
      .getByText(/^line 9, column 45: .*maen/)
      .waitFor()
    await eventually(() => marked(page), ['maen'])
    await assertAccessible(page, 'task-new')

    await replace(page, ['maen', 'mean'], ['+ "_hourly"', '+ r._value'])
    await button(page, 'Create task').click()
    await page.getByRole('heading', { name: NAME }).waitFor()
    await runNow(page, 'failed')
    await page.getByText('The last run failed: line 10').waitFor()
    await eventually(() => runs(page).first().innerText(), /line 10, column/)
    await eventually(async () => (await marked(page)).length, 1)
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
    await assertAbsent(page.locator('.error-marker'), { after: runs(page).first().getByText('succeeded') })
    await go(page, 'query', { db: DB, q: 'SELECT host, v FROM m_hourly' })
    const values = async () => (await tableRows(page)).map((row) => row.slice(-2).join(' '))
    await eventually(values, ['a 95', 'b 10'])

    await go(page, 'tasks')
    await follow(page.getByRole('link', { name: NAME }))
    await button(page, 'Delete…').click()
    await button(page.getByRole('dialog'), 'Delete task').waitFor()
    await isSettled(page)
    equal((await storedTasks(node)).length, 1)
    await submit(page, 'Delete task')
    await page.getByRole('heading', { name: 'Tasks' }).waitFor()
    deepEqual(await storedTasks(node), [])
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
    await assertAbsent(page.getByText('The last run failed'), { after: runs(page).getByText('waiting or running') })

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
