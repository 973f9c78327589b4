// Serves the page as it is now in front of a running node, so that nobody waits for Rust: npm run dev [URL of the node]
import { createServer } from 'node:http'
import { page } from './build.mjs'
import { forward } from './forward.mjs'

const node = new URL(process.argv[2] ?? 'http://127.0.0.1:8086')
const port = Number(process.env.PORT ?? 8088)
/** As the node sends them. */
const HEADERS = {
  'Content-Type': 'text/html; charset=utf-8',
  'Content-Security-Policy': "frame-ancestors 'none'; base-uri 'none'; form-action 'none'",
}

createServer(async (asked, answer) => {
  const { pathname } = new URL(asked.url, node)
  if (pathname === '/console/') {
    answer.writeHead(200, HEADERS).end(await page())
    return
  }
  forward(asked, answer, new URL(asked.url, node))
}).listen(port, '127.0.0.1', () => console.log(`http://127.0.0.1:${port}/console/ in front of ${node}`))
