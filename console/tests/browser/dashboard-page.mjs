// Helpers for the tests of dashboards.
import { DB } from './exploring.mjs'

export const RANGE = 'range(start: v.timeRangeStart, stop: v.timeRangeStop)'

export const reading = (measurement, steps = '') =>
  `from(bucket: ${JSON.stringify(DB)}) |> ${RANGE} |> filter(fn: (r) => r._measurement == "${measurement}") ${steps}`

export const cellWith = (kind, name, query, options = {}) => ({ kind, name, queries: [{ query }], ...options })

/** Places the cells three in a row. */
export const inRows = (cells, height = 2) =>
  cells.map((cell, index) => ({
    xPos: 4 * (index % 3),
    yPos: height * Math.floor(index / 3),
    width: 4,
    height,
    ...cell,
  }))

export const cellOf = (page, name) => page.getByRole('article', { name, exact: true })

export const cellNames = (page) => page.locator('.cell > header h2').allTextContents()

export async function call(node, method, path, body) {
  const url = `${node.url}/api/v2/dashboards${path}`
  const answer = await fetch(url, { method, headers: node.headers, body: body && JSON.stringify(body) })
  const text = await answer.text()
  if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text}`)
  return text && JSON.parse(text)
}

/** Runs a test, and then removes all dashboards, because other tests expect a node without their database. */
export async function withDashboards(node, test) {
  try {
    return await test()
  } finally {
    await node.query('DROP DATABASE "_dashboards"')
  }
}
