// The first minute of a new user.
import { equal, ok } from 'node:assert/strict'
import { assertAccessible } from '../accessibility.mjs'
import { follow } from '../browser.mjs'
import { answer, dropFile } from '../importing.mjs'
import { withConsole } from '../session.mjs'

const MAX_CLICKS = 7
const DATABASE = 'my "first" db'
const ROWS = Array.from({ length: 48 }, (_, row) => {
  const hour = String(row >> 1).padStart(2, '0')
  return `2020-01-31 ${hour}:00,${row % 2 ? 'Oslo' : 'Bergen'},${(row % 7) + 0.5}`
})

export async function a_dropped_file_becomes_a_chart_in_seven_clicks(browser, node) {
  const test = async (page) => {
    await page.evaluate(() => {
      globalThis.clicks = 0
      // Dropping the file counts as a click.
      for (const type of ['pointerdown', 'drop']) addEventListener(type, () => globalThis.clicks++, true)
    })
    await follow(page.getByRole('link', { name: 'Import a CSV file' }))
    await dropFile(page, 'weather.csv', ['measured at,city,temperature', ...ROWS].join('\n'))
    await answer(page, 'Time zone: UTC')
    await page.getByRole('textbox', { name: 'New database' }).click()
    await page.keyboard.type(DATABASE)
    await assertAccessible(page, 'write-empty-node')
    await page.getByRole('button', { name: 'Create database and write' }).click()
    const dialog = page.getByRole('dialog')
    await dialog.getByText(`Create the database “${DATABASE}”`).waitFor()
    equal((await node.query('SHOW DATABASES')).results[0].series?.[0].values?.flat().includes(DATABASE) ?? false, false)
    await dialog.getByRole('button', { name: 'Create database and write' }).click()
    await page.getByText('48 points written.').waitFor()
    await follow(page.getByRole('link', { name: 'Show chart' }))
    await page.locator('.uplot canvas').first().waitFor()
    const clicks = await page.evaluate(() => globalThis.clicks)
    ok(clicks > 0 && clicks <= MAX_CLICKS, `${clicks} clicks`)
    return `${clicks} clicks`
  }
  try {
    return await withConsole(browser, node, test)
  } finally {
    await node.query(`DROP DATABASE ${JSON.stringify(DATABASE)}`)
  }
}
