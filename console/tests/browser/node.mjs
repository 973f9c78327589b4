// The node behind the page, and what it is filled with.
import { createServer } from 'node:http'

/** A name that is a program, if somebody takes it for HTML. */
export const HOSTILE = '<img src=x onerror=alert(1)>'
export const DATABASE = 'console-tests'
export const SUBSCRIBER_PASSWORD = 'hunter2'
export const HOSTS = 6
const NAME = `"${HOSTILE}"`
const LINES_MAX = 10_000
/** Enough to fill all buffers between a node and somebody who does not read its answer. */
const TEXTS = { count: 50_000, text: 'a long text '.repeat(30) }

export class Node {
  constructor(url) {
    const { origin, username, password } = new URL(url)
    this.url = origin
    this.user = username
    this.password = password
    this.headers = username ? { Authorization: `Basic ${btoa(`${username}:${password}`)}` } : {}
  }

  async send(path, body) {
    const answer = await fetch(this.url + path, { method: 'POST', headers: this.headers, body }).catch((error) => {
      throw new Error(`${this.url} does not answer: ${error.cause?.message ?? error.message}`)
    })
    const text = await answer.text()
    if (!answer.ok || /"error"/.test(text)) throw new Error(`${path}: ${answer.status} ${text}`)
    return text && JSON.parse(text)
  }

  query(statement) {
    return this.send('/query', new URLSearchParams({ q: statement }))
  }

  async write(lines) {
    for (let at = 0; at < lines.length; at += LINES_MAX) {
      await this.send(`/write?db=${DATABASE}&precision=ms`, lines.slice(at, at + LINES_MAX).join('\n'))
    }
  }
}

/** Makes a database with everything that the page shows. Returns what removes it again. */
export async function fill(node, rows) {
  const subscriber = createServer((request, answer) => request.resume().on('end', () => answer.writeHead(204).end()))
  await new Promise((resolve) => subscriber.listen(0, '127.0.0.1', resolve))
  const remove = () => node.query(`DROP DATABASE "${DATABASE}"`)
  await remove()
  await node.query(
    `CREATE DATABASE "${DATABASE}"; CREATE RETENTION POLICY "month" ON "${DATABASE}" DURATION 30d REPLICATION 1`,
  )
  const escaped = HOSTILE.replace(/[ =]/g, '\\$&')
  const now = Date.now()
  const of = (count, line) => Array.from({ length: count }, (_, at) => line(at))
  await node.write([
    ...of(
      300 * HOSTS,
      (at) =>
        `cpu,host=web-${at % HOSTS} usage=${(50 + 30 * Math.sin(at / 99)).toFixed(2)},cores=8i ${now - 12_000 * Math.floor(at / HOSTS)}`,
    ),
    `${HOSTILE.replaceAll(' ', '\\ ')},${escaped}=${escaped} ${escaped}="${HOSTILE}",number=1 ${now}`,
    ...of(TEXTS.count, (at) => `texts text="${TEXTS.text}" ${now - at}`),
    ...of(rows, (at) => `rows,host=web-${at % HOSTS} v=${at},state="good" ${now - at}`),
    ...of(rows, (at) => `machines,rack=${at % 1000},host=${Math.floor(at / 1000)} v=${at} ${now}`),
  ])
  await node.query(
    `CREATE CONTINUOUS QUERY ${NAME} ON "${DATABASE}" BEGIN SELECT mean("usage") INTO "hourly" FROM "cpu" GROUP BY time(1h) END`,
  )
  await node.query(
    `CREATE SUBSCRIPTION ${NAME} ON "${DATABASE}"."autogen" DESTINATIONS ALL 'http://relay:${SUBSCRIBER_PASSWORD}@127.0.0.1:${subscriber.address().port}'`,
  )
  const flux = `option task = {name: ${NAME}, every: 100y}\nfrom(bucket: "${DATABASE}") |> range(start: -1h)`
  const task = await node.send('/api/v2/tasks', JSON.stringify({ flux }))
  return async () => {
    await fetch(node.url + task.links.self, { method: 'DELETE', headers: node.headers })
    await remove()
    subscriber.close()
  }
}
