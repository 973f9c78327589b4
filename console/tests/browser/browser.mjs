// A browser that notices what the page must not do.
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { chromium } from 'playwright-core'
import { slowDownIfAsked } from './slow-page.mjs'
import { countRequests, DEADLINE_MS, isRendered } from './waiting.mjs'

/** Without these, the browser asks hosts of its maker. */
const QUIET = [
  '--disable-quic',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--no-first-run',
]
/** Names for pages of other origins, which lead to the tests' own listeners and nowhere else. */
const NAMES = ['--host-resolver-rules=MAP *.test 127.0.0.1, MAP *.lan 127.0.0.1', '--no-proxy-server']

function found() {
  // The headless shell draws no browser window for each test, which takes longer than most tests.
  const places = ['chromium-headless-shell', 'chromium', 'google-chrome'].flatMap((name) =>
    process.env.PATH.split(delimiter).map((directory) => join(directory, name)),
  )
  const place = process.env.CHROMIUM ?? places.find((place) => existsSync(place))
  if (!place) throw new Error('no Chromium on the PATH: install it, or name it in CHROMIUM')
  return place
}

export const openBrowser = () => chromium.launch({ executablePath: found(), args: [...QUIET, ...NAMES] })

/** Opens a browser profile of its own, which has the tests' deadline and their slow mode. */
export async function openContext(browser, options) {
  const context = await browser.newContext(options)
  context.setDefaultTimeout(DEADLINE_MS)
  await slowDownIfAsked(context)
  // This comes second, so that a response counts as pending while it is delayed.
  await context.addInitScript(countRequests)
  return context
}

/** Opens a tab for a test. When that ends, the tab fails it for an error, a dialog, or a request to anybody else. */
export async function withPage(browser, base, test, options = {}) {
  const context = await openContext(browser, {
    viewport: { width: 1280, height: 800 },
    ignoreHTTPSErrors: true,
    ...options,
  })
  const problems = []
  context.on('request', (request) => {
    if (!/^(data|blob):/.test(request.url()) && !request.url().startsWith(`${base}/`))
      problems.push(`a request to ${request.url()}`)
  })
  context.on('dialog', async (dialog) => {
    problems.push(`a dialog: ${dialog.message()}`)
    await dialog.dismiss()
  })
  context.on('weberror', (error) => problems.push(error.error().stack))
  // Answers with an error are no fault of the page. A violation of its policy is told here, too.
  context.on('console', (message) => {
    if (message.type() === 'error' && !message.text().startsWith('Failed to load resource'))
      problems.push(message.text())
  })
  try {
    const page = await context.newPage()
    await page.goto(`${base}/console/`)
    const outcome = await test(page)
    if (problems.length) throw new Error(problems.join('\n'))
    return outcome
  } finally {
    await context.close()
  }
}

/** Changes the address, and waits until the page has rendered it. */
async function navigate(page, change) {
  // A page may rewrite its address while it renders it, and would then undo the change.
  await isRendered(page)
  await change()
  await isRendered(page)
}

/** Goes to a page of the console as a link does. */
export function go(page, name, parameters = {}) {
  const hash = `#/${name}?${new URLSearchParams(parameters)}`
  return navigate(page, () => page.evaluate((hash) => void (location.hash = hash), hash))
}

export const follow = (link) => navigate(link.page(), () => link.click())

export const goBack = (page) => navigate(page, () => page.goBack())

export const reload = (page) => navigate(page, () => page.reload())

/** Loads an address of the console in a tab that may show anything. */
export async function visit(page, url) {
  await page.goto(url)
  await isRendered(page)
}

/** Waits for the end of a query. */
export const isAnswered = (page) =>
  page
    .getByRole('status')
    .filter({ hasText: /^[\d,]+ rows?, |^The first [\d,]+ rows/ })
    .waitFor()
