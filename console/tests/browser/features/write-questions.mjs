// The Write page asks where the command would refuse, and its answers give the right points.
import { deepEqual, equal } from 'node:assert/strict'
import { answer, dropFile, previewIsCurrent, withWritePage } from '../importing.mjs'
import { workbook } from '../workbook.mjs'

const DB = 'write-questions'
const LOS_ANGELES = { timezoneId: 'America/Los_Angeles' }

const stored = async (node, measurement, columns = '*') =>
  (await node.query(`SELECT ${columns} FROM "${DB}".."${measurement}"`)).results[0].series?.[0].values

async function assertCannotWrite(page) {
  await previewIsCurrent(page)
  equal(await page.getByRole('button', { name: `Write to ${DB}` }).isDisabled(), true)
}

export const time_of_day_without_a_colon_joins_its_date_after_one_click = (browser, node) =>
  withWritePage(browser, node, DB, async (page, write) => {
    const files = {
      digits: 'Date,Time,kWh\n2026-12-13,0000,1\n2026-12-13,0100,2\n',
      hours: 'Date,Hour,kWh\n2026-12-13,0,1\n2026-12-13,1,2\n',
      french: 'Date;Heure;kWh\n13/12/2026;00h00;1\n13/12/2026;01h00;2\n',
    }
    for (const [name, text] of Object.entries(files)) {
      await dropFile(page, `${name}.csv`, text)
      await assertCannotWrite(page)
      await page.getByRole('button', { name: /^Time: Date \+ \w+, Time format/ }).click()
      await answer(page, 'Time zone: UTC')
      await write()
      await page.getByText('2 points written.').waitFor()

      deepEqual(await stored(node, name), [
        ['2026-12-13T00:00:00Z', 1],
        ['2026-12-13T01:00:00Z', 2],
      ])
    }
  })

export const costs_across_a_clock_change_stay_one_series_in_the_browsers_zone = (browser, node) =>
  withWritePage(
    browser,
    node,
    DB,
    async (page, write) => {
      const rows = ['00', '01', '01', '02', '03'].map((hour, row) => `2026-11-01,${hour}:00,${row},kWh,$0.${row}5`)
      await dropFile(page, 'costs.csv', ['Name,JANE DOE', '', 'DATE,START TIME,USAGE,UNITS,COST', ...rows].join('\n'))
      await page.getByRole('button', { name: 'Strip units' }).click()
      await answer(page, 'UNITS is a field')
      await assertCannotWrite(page)
      const zones = page.getByRole('button', { name: 'Time zone:' })
      deepEqual(await zones.allTextContents(), ['Time zone: America/Los_Angeles', 'Time zone: UTC'])
      await zones.first().click()
      await write()
      await page.getByText('5 points written.').waitFor()

      deepEqual(
        await stored(node, 'costs', 'COST'),
        [0.05, 0.15, 0.25, 0.35, 0.45].map((cost, row) => [
          `2026-11-01T${String(7 + row).padStart(2, '0')}:00:00Z`,
          cost,
        ]),
      )
    },
    LOS_ANGELES,
  )

export const each_sheet_needs_a_measurement_and_the_result_offers_the_next_one = (browser, node) =>
  withWritePage(browser, node, DB, async (page, write) => {
    const sheet = (kwh) => [
      ['time', 'kwh'],
      ['2026-01-31T12:00:00Z', kwh],
    ]
    await dropFile(page, 'meters.xlsx', workbook({ House: sheet(1), Garage: sheet(2) }))
    await answer(page, 'Sheet of a workbook: House')
    for (const name of ['House', 'Garage']) {
      await page.getByText(`The first rows of the sheet ${name}.`).waitFor()
      await assertCannotWrite(page)
      await answer(page, `Measurement: ${name}`)
      await write()
      await page.getByText(`Sheet ${name}: 1 point written.`).waitFor()
      if (name === 'House') await answer(page, 'Go on with the sheet Garage')
    }

    deepEqual([(await stored(node, 'House'))[0][1], (await stored(node, 'Garage'))[0][1]], [1, 2])
  })

export const preview_names_expired_points_and_another_type_and_a_double_click_writes_once = (browser, node) =>
  withWritePage(browser, node, DB, async (page) => {
    await node.query(`ALTER RETENTION POLICY autogen ON "${DB}" DURATION 30d`)
    await page.getByLabel('Line protocol').fill('m v=1')
    const button = page.getByRole('button', { name: `Write to ${DB}` })
    await button.dblclick()
    await page.getByText('1 point written.').waitFor()
    await assertCannotWrite(page)
    equal((await stored(node, 'm')).length, 1)

    await page.getByLabel('Line protocol').fill('m v="a"\nm w=1 1000000000000000000')
    await page.getByText('1 point would be rejected for being older').waitFor()
    await page.getByText('is stored as float').waitFor()

    await page.getByRole('button', { name: 'New database' }).click()
    await page.getByRole('textbox', { name: 'New database' }).fill(`${DB}/b`)
    await page.getByRole('button', { name: 'Create database and write' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Create database and write' }).click()
    await page.getByRole('dialog').getByText('cannot have a slash').waitFor()
  })
