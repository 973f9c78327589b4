// The editor's completions and its hint at another language, with a keyboard.
import { match } from 'node:assert/strict'
import { button } from './admin.mjs'
import { go, isAnswered } from './browser.mjs'
import { DB, editor, setting, withExplorer, write } from './exploring.mjs'
import { assertAbsent, eventually } from './waiting.mjs'

const BUCKET = JSON.stringify(`${DB}/autogen`)

const choice = (page, name) => page.getByRole('listbox').getByRole('option', { name, exact: true })

/** Old points, which Flux's listings leave out unless they are given a range. */
function withRooms(browser, node, language, test) {
  const fill = async () => {
    await write(node, ['air,room=north,kind=a temp=20,kind="b" 1', 'other tension=1 1'])
    await write(node, ['air_hourly mean=20 1'], 'rollup')
  }
  return withExplorer(browser, node, fill, async (page) => {
    await setting(page, 'Language').selectOption(language)
    await editor(page).focus()
    await test(page)
  })
}

async function complete(page, typed, name, ...keys) {
  await page.keyboard.type(typed)
  await choice(page, name).waitFor()
  for (const key of keys) await page.keyboard.press(key)
}

export const enter_takes_a_completion_only_after_an_arrow_key = (browser, node) =>
  withRooms(browser, node, 'influxql', async (page) => {
    await complete(page, "SELECT temp FROM air WHERE room = 'north' OR", 'ORDER BY time DESC', 'Enter')
    await complete(page, 'ro', '"room"', 'ArrowDown', 'Enter')
    await complete(page, ' = ', "'north'", 'Tab')
    await eventually(() => editor(page).inputValue(), `SELECT temp FROM air WHERE room = 'north' OR\n"room" = 'north'`)

    await complete(page, ' LIM', 'LIMIT', 'Home', 'Tab')
    await page.getByRole('listbox').waitFor({ state: 'detached' })
    match(await editor(page).inputValue(), / LIM$/)
  })

export const completions_write_a_flux_script = (browser, node) =>
  withRooms(browser, node, 'flux', async (page) => {
    await complete(page, 'fro', 'from()', 'Tab')
    await complete(page, 'b', 'bucket:', 'Tab')
    await complete(page, '"explorer', BUCKET, 'Tab', 'End')
    await complete(page, ' |> ', 'yield()', 'Tab')
    await complete(page, 'sta', 'start:', 'Tab')
    await complete(page, '0) |> filter(fn: (r) => r._measurement == "a', '"air"', 'Tab')
    await complete(page, ' and r._field == "te', '"temp"')
    await assertAbsent(choice(page, '"tension"'), { after: choice(page, '"temp"') })
    await page.keyboard.press('Tab')
    const filter = 'filter(fn: (r) => r._measurement == "air" and r._field == "temp")'
    await eventually(() => editor(page).inputValue(), `from(bucket: ${BUCKET}) |> range(start: 0) |> ${filter}`)
  })

export const completions_write_an_sql_statement = (browser, node) =>
  withRooms(browser, node, 'sql', async (page) => {
    await complete(page, 'SELECT * FROM ai', '"air"', 'Tab')
    await complete(page, ' a LEFT JOIN hour', `${JSON.stringify(`${DB}/rollup`)}."air_hourly"`, 'Tab')
    await complete(page, ' h USING (ti', '"time"', 'Tab')
    await complete(page, ') WHERE h.', '"mean"', 'Tab')
    await complete(page, ' = 20 AND tag', '"tag_kind"', 'Tab')
    await page.keyboard.type(" = 'a'")
    await page.keyboard.press('Control+Enter')
    await page.getByRole('grid').getByText('north').waitFor()
  })

export const a_script_that_is_run_as_influxql_is_offered_its_language = (browser, node) =>
  withRooms(browser, node, 'influxql', async (page) => {
    await go(page, 'query', { db: DB, q: `from(bucket: ${BUCKET}) |> range(start: 0)` })
    await page.getByRole('alert').getByText('error parsing query').waitFor()
    await button(page, 'Run as Flux').click()
    await isAnswered(page)
    await eventually(() => setting(page, 'Language').inputValue(), 'flux')

    await go(page, 'query', { db: DB, q: 'SELECT * FROM air JOIN other USING (time)' })
    await button(page, 'Run as SQL').waitFor()
  })
