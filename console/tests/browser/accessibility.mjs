// Checks that a page can be read by everybody, in both colour schemes and on a phone.
import { deepEqual } from 'node:assert/strict'
import { mkdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { eventually, isSettled } from './waiting.mjs'

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')
export const PHONE = { width: 380, height: 700 }

async function seriousFindings(page, options) {
  const { violations } = await page.evaluate(
    (options) => globalThis.axe.run({ ...options, resultTypes: ['violations'] }),
    options,
  )
  const serious = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical')
  return serious.map(({ id, help, nodes }) => `${id}: ${help}: ${nodes[0].html.slice(0, 200)}`)
}

/** Saves a screenshot for a person to look at, if SCREENSHOTS names a directory. */
async function screenshot(page, name) {
  const directory = process.env.SCREENSHOTS
  if (!directory) return
  mkdirSync(directory, { recursive: true })
  await page.screenshot({ path: join(directory, `${name}.png`), fullPage: true })
}

/**
 * Fails if the open page has serious axe findings, is too wide for a phone, or has turned a name into an element.
 * `auditsPhone` repeats the whole audit for a page that has another layout there.
 */
export async function assertAccessible(page, name, { auditsPhone = false } = {}) {
  await isSettled(page)
  if (!(await page.evaluate(() => 'axe' in globalThis))) await page.evaluate(AXE)
  await page.emulateMedia({ colorScheme: 'light' })
  const problems = await seriousFindings(page, {})
  await screenshot(page, `${name}-light`)
  await page.emulateMedia({ colorScheme: 'dark' })
  const inDarkMode = await seriousFindings(page, { runOnly: ['color-contrast'] })
  problems.push(...inDarkMode.map((finding) => `in dark mode: ${finding}`))
  await screenshot(page, `${name}-dark`)
  await page.emulateMedia({ colorScheme: 'light' })
  const viewport = page.viewportSize()
  await page.setViewportSize(PHONE)
  // Charts follow the new width a moment later.
  const fits = (width) => innerWidth === width && document.scrollingElement.scrollWidth <= width
  await eventually(() => page.evaluate(fits, PHONE.width), true).catch(() =>
    problems.push('it scrolls sideways on a phone'),
  )
  if (auditsPhone) problems.push(...(await seriousFindings(page, {})).map((finding) => `on a phone: ${finding}`))
  await screenshot(page, `${name}-phone`)
  await page.setViewportSize(viewport)
  if (await page.locator('img').count()) problems.push('a name became an element')
  deepEqual(problems, [], `${name}: ${problems.join('\n')}`)
}
