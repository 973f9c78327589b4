// Random files and random choices: the preview shows the choices, and the node stores what the preview shows.
// TEST_FILES sets the number of files.
import { deepEqual } from 'node:assert/strict'
import { randomSource } from '../../random.mjs'
import { choose, dropFile, previewColumns, withWritePage } from '../importing.mjs'
import { HOSTILE } from '../node.mjs'

const DB = 'write-model'
const FILES = Number(process.env.TEST_FILES ?? 4)
const NAMES = ['v', 'V', 'a,b', 'say "hi"', "it's", 'x=y', 'größe (m)', '__proto__', '--tags', 'a;b', HOSTILE, '']
const WORDS = ['Oslo', 'New York', 'a,b', 'x"y', 'k=v', '<b>']
const START_MS = Date.UTC(2020, 0, 31)

/** For each kind of column: a random value, its detected role, and the types that can hold it. */
const KINDS = [
  { value: ({ below }) => below(90) + 0.25, role: 'field', types: ['float', 'string'] },
  { value: ({ below }) => below(900), role: 'field', types: ['float', 'integer', 'string'] },
  { value: ({ pick }) => pick([true, false]), role: 'field', types: ['boolean', 'string'] },
  { value: ({ pick }) => pick(WORDS), role: 'field', types: ['string'], needsChoice: true },
]

function randomFile(random) {
  const { below, pick } = random
  const delimiter = pick([',', ';', '\t'])
  const hasHeader = below(4) > 0
  const times = Array.from({ length: 2 + below(4) }, (_, row) => new Date(START_MS + row * 60_000).toISOString())
  const decimal = delimiter === ',' ? '.' : pick(['.', ','])
  const newColumn = (header, kind) => {
    const values = times.map(() => kind.value(random))
    const cells = values.map((value) => String(value).replace('.', decimal))
    return { header, kind, values, cells, role: kind.role, type: kind.types[0] }
  }
  const columns = Array.from({ length: 2 + below(3) }, () => newColumn(pick(NAMES), pick(KINDS)))
  // The last column stays a field, because a point needs one.
  columns.push({ ...newColumn('value', KINDS[0]), isFixed: true })
  columns.splice(below(columns.length), 0, {
    header: pick(['time', 'when']),
    cells: times,
    role: 'time',
    isFixed: true,
  })
  for (const [index, column] of columns.entries()) {
    const repeats = columns.slice(0, index).filter(({ header }) => header === column.header).length
    const suffix = repeats ? `_${repeats + 1}` : ''
    column.name = hasHeader && column.header ? column.header + suffix : `column_${index + 1}`
  }
  const quote = (cell) => (cell.includes('"') || cell.includes(delimiter) ? `"${cell.replaceAll('"', '""')}"` : cell)
  const rows = times.map((_, row) => columns.map(({ cells }) => cells[row]))
  if (hasHeader) rows.unshift(columns.map(({ header }) => header))
  return { columns, times, text: rows.map((row) => `${row.map(quote).join(delimiter)}\n`).join('') }
}

const describe = ({ name, role, type }) => `${name}: ${role === 'field' ? `field ${type}` : role}`

async function chooseAtRandom(page, { below, pick }, columns) {
  for (const column of columns.filter(({ isFixed, kind }) => !isFixed && (kind.needsChoice || below(3) > 0))) {
    column.role = pick(['tag', 'field', 'field', 'ignored'])
    await choose(page, `Role of ${column.name}`, column.role)
    if (column.role !== 'field') continue
    column.type = pick(column.kind.types)
    await choose(page, `Type of ${column.name}`, column.type)
  }
}

function expectedContent({ columns, times }) {
  const having = (role) => columns.filter((column) => column.role === role)
  const points = times.map((time, row) => ({
    time: time.replace('.000', ''),
    tags: new Map(having('tag').map(({ name, cells }) => [name, cells[row]])),
    fields: new Map(
      having('field').map((field) => [field.name, field[field.type === 'string' ? 'cells' : 'values'][row]]),
    ),
  }))
  return { points, types: new Map(having('field').map(({ name, type }) => [name, type])) }
}

async function storedContent(node, measurement) {
  const { results } = await node.query(
    `SELECT * FROM "${DB}".."${measurement}" GROUP BY *; SHOW FIELD KEYS ON "${DB}" FROM "${measurement}"`,
  )
  const points = results[0].series.flatMap(({ tags = {}, columns, values }) =>
    values.map(([time, ...row]) => ({
      time,
      tags: new Map(Object.entries(tags)),
      fields: new Map(row.map((value, index) => [columns[index + 1], value])),
    })),
  )
  return { points: points.sort((a, b) => a.time.localeCompare(b.time)), types: new Map(results[1].series[0].values) }
}

export const the_node_stores_what_the_preview_shows = (browser, node) =>
  withWritePage(browser, node, DB, async (page, write) => {
    const random = randomSource()
    for (let number = 0; number < FILES; number++) {
      const file = randomFile(random)
      try {
        await dropFile(page, `file ${number}.csv`, file.text)
        deepEqual(await previewColumns(page), file.columns.map(describe))
        await chooseAtRandom(page, random, file.columns)
        deepEqual(await previewColumns(page), file.columns.map(describe))
        await write()
        await page.getByRole('status').getByText(`${file.times.length} points written.`).waitFor()
        deepEqual(await storedContent(node, `file ${number}`), expectedContent(file))
      } catch (cause) {
        throw new Error(`file ${number}:\n${file.text}\n${cause.message}`, { cause })
      }
    }
  })
