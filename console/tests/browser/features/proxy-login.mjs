// The console behind a proxy that has a login of its own, in a browser of an old tablet.
import { createServer } from 'node:http'
import { forward } from '../../../forward.mjs'
import { go, withPage } from '../browser.mjs'
import { DATABASE } from '../node.mjs'
import { signIn } from '../session.mjs'
import { isSettled } from '../waiting.mjs'

/** The page itself sets the cookie, as if the user had just logged in. */
function createGate(node) {
  return createServer((asked, answer) => {
    if (asked.url === '/console/') answer.setHeader('Set-Cookie', 'gate=open; Path=/; HttpOnly')
    else if (!asked.headers.cookie?.includes('gate=open')) return answer.writeHead(302, { Location: '/login' }).end()

    return forward(asked, answer, node.url + asked.url)
  })
}

export async function old_browser_signs_in_behind_a_proxys_login_and_is_told_when_that_has_expired(browser, node) {
  const gate = createGate(node)
  await new Promise((resolve) => gate.listen(0, '127.0.0.1', resolve))

  await withPage(browser, `http://127.0.0.1:${gate.address().port}`, async (page) => {
    await page.evaluate(() => delete AbortSignal.timeout)
    if (node.user) await signIn(page, node)
    await page.getByRole('link', { name: DATABASE, exact: true }).waitFor()

    // Chromium logs an error if a request meets its redirect just as it is aborted, and leaving a page aborts its requests.
    // So the login expires on a page that has none.
    await go(page, 'licences')
    await isSettled(page)
    await page.context().clearCookies()
    await go(page, 'users')
    await page.getByText('probably to its login').first().waitFor()
  }).finally(() => gate.close())
}
