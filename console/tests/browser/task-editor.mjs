// The editor of tasks: templates, drafts and what is saved.
import { deepEqual, equal } from 'node:assert/strict'
import { button, field, submit } from './admin.mjs'
import { follow, go } from './browser.mjs'
import { DB, setting, tree } from './exploring.mjs'
import { DATABASE } from './node.mjs'
import { call, isSaved, NAME, SCRIPT, script, storedTasks, withTasks } from './task-page.mjs'
import { eventually } from './waiting.mjs'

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
    await eventually(() => field(page, ' ?Active').isChecked(), false)
    await eventually(() => button(page, 'Run now…').isDisabled(), true)
    await button(page, 'Resume').click()
    await button(page, 'Pause').waitFor()

    const mine = `${SCRIPT} // mine`
    await script(page).fill(mine)
    await go(page, 'overview')
    await page.getByRole('heading', { name: 'Overview' }).waitFor()
    await call(node, 'PATCH', `/${id}`, { flux: `${SCRIPT} // theirs` })
    await go(page, 'tasks', { id })
    await eventually(() => script(page).inputValue(), mine)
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
    await follow(page.getByRole('link', { name: 'Save as task' }))
    await eventually(() => script(page).inputValue(), SCRIPT)
    deepEqual(await storedTasks(node), [])
    await page.route('**/api/v2/tasks', async (route) => {
      await script(page).fill(`${SCRIPT} // later`)
      await route.continue()
    })
    await button(page, 'Create task').click()
    await page.getByRole('heading', { name: NAME }).waitFor()
    await eventually(() => script(page).inputValue(), `${SCRIPT} // later`)
    equal((await storedTasks(node))[0].flux, SCRIPT)
    await button(page, 'Discard changes').click()
    await eventually(() => script(page).inputValue(), SCRIPT)
  })

export const the_draft_of_a_new_task_survives_the_choice_of_another_database = (browser, node) =>
  withTasks(browser, node, async (page) => {
    await go(page, 'tasks', { new: 'downsampling', db: DB })
    await script(page).fill(SCRIPT)
    await setting(page, 'Database').waitFor({ state: 'hidden' })
    await go(page, 'query', { db: DATABASE })
    await tree(page).waitFor()
    await go(page, 'tasks', { new: 'downsampling' })
    await eventually(() => script(page).inputValue(), SCRIPT)

    await button(page, 'Discard changes').click()
    await setting(page, 'Database').waitFor()
    await eventually(() => script(page).inputValue(), new RegExp(`from\\(bucket: "${DATABASE}"`))
  })
