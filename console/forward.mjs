import http from 'node:http'
import https from 'node:https'

/** Passes a request on to a URL, and what that answers back. */
export function forward(asked, answer, url) {
  const { request } = new URL(url).protocol === 'https:' ? https : http
  const forwarded = request(url, { method: asked.method, headers: asked.headers }, (reply) => {
    answer.writeHead(reply.statusCode, reply.headers)
    reply.on('error', () => answer.destroy()).pipe(answer)
  })
  forwarded.on('error', (error) => (answer.headersSent ? answer.destroy() : answer.writeHead(502).end(String(error))))
  answer.on('close', () => forwarded.destroy())
  asked.pipe(forwarded)
}
