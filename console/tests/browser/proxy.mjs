// Proxies of the tests' own in front of the node.
import { createServer } from 'node:http'
import { forward } from '../../forward.mjs'

/** Runs a test with the proxy's origin. `targetOf` returns the URL for a path, or nothing for a 404. */
export async function withProxy(targetOf, test) {
  const server = createServer((asked, answer) => {
    const target = targetOf(asked.url)
    if (target) forward(asked, answer, target)
    else answer.writeHead(404).end('Not found')
  })
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve))

  try {
    return await test(`http://127.0.0.1:${server.address().port}`)
  } finally {
    server.close()
  }
}

/** Has the node under each of the prefixes. */
export const withPrefix = (node, prefixes, test) =>
  withProxy((path) => {
    const prefix = prefixes.find((prefix) => path.startsWith(`${prefix}/`))
    return prefix && node.url + path.slice(prefix.length)
  }, test)
