// A proxy that has the node under a path of its own.
import { go, visit, withPage } from './browser.mjs'
import { DATABASE } from './node.mjs'
import { withPrefix } from './proxy.mjs'

const PREFIX = '/a/b'

export const a_proxy_may_add_a_path = (browser, node) =>
  withPrefix(node, [PREFIX], (origin) =>
    withPage(browser, origin + PREFIX, async (page) => {
      // Without the slash at its end, the address leads to the page as well.
      await visit(page, `${origin}${PREFIX}/console`)
      await go(page, 'schema', { db: DATABASE, measurement: 'cpu' })
      await page.getByText('usage').waitFor()
      await go(page, 'storage')
      await page.getByRole('link', { name: DATABASE }).first().waitFor()
    }),
  )
