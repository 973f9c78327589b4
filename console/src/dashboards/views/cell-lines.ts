/** Finds the lines of a cell's chart in the answers to its queries. */
import {
  align,
  byTags,
  columnsOf,
  isNumber,
  isTime,
  LINES_MAX,
  type Line,
  type Lines,
  linesOf,
  timePlaceOf,
} from '../../result/lines'
import type { Result } from '../../result/run'
import { cellText, type SeriesRows, type Table } from '../../result/table'
import { type CellModel, isFromQueryPage } from '../model'
import { isUnit } from './numbers'

/** InfluxDB takes the first of these if the cell names no column for its time axis. */
const TIME_COLUMNS = ['_time', '_stop', '_start']

/** The columns that say nothing about their line, such as the builder's `mean_value`. */
const PLAIN_COLUMN = /^([a-z]+_)?value$/

/** The options of a cell that decide which lines its rows give. */
export interface LineOptions {
  /** Whether the lines are those of the Query page, and not those of InfluxDB. */
  isFromQueryPage: boolean
  xCol: string
  yCol: string
}

/** Rows that give one line for each of some columns. */
export interface LineSource {
  series: SeriesRows
  timePlace: number
  columns: [name: string, place: number][]
}

/** A result, with the options of its query. */
export interface DrawnResult extends Result {
  isOnRightAxis?: boolean
  /** The name that the user has given its lines. */
  label?: string
}

interface NamedLine extends Pick<Line, 'times' | 'values'> {
  /** The parts of its name, by what they are. */
  nameParts: Map<string, string>
  /** Its name if nothing tells it from other lines. */
  plainName: string
  result: DrawnResult
}

/** The measurement and the field apart, so that a measurement which all lines share can be left out. */
function quantityParts({ measurement: quantity, places, rows }: SeriesRows): [string, string][] {
  const [measurement, field] = ['_measurement', '_field'].map((name) => cellText(rows[0]?.[places.get(name) ?? -1]))
  if (quantity !== `${measurement} ${field}`) return [['quantity', quantity]]

  return [
    ['measurement', measurement ?? ''],
    ['quantity', field ?? ''],
  ]
}

export const lineOptionsOf = (cell: CellModel): LineOptions => ({
  isFromQueryPage: isFromQueryPage(cell),
  xCol: cell.xCol,
  yCol: cell.yCol,
})

/** InfluxDB draws the column that the cell names, or else `_value`. Without either, each number gets a line. */
function templateSources(series: SeriesRows, { xCol, yCol }: LineOptions): LineSource[] {
  const timePlaces = new Map(columnsOf(series, isTime))
  const timePlace = [xCol, ...TIME_COLUMNS].map((name) => timePlaces.get(name)).find(Number.isInteger)
  if (timePlace === undefined) return []

  const named = [yCol, '_value'].find((name) => series.places.has(name))
  const columns = columnsOf(series, isNumber).filter(([name]) => named === undefined || name === named)
  return [{ series, timePlace, columns }]
}

function queryPageSources(whole: SeriesRows, table: Table): LineSource[] {
  const timePlace = timePlaceOf(whole, table)
  if (timePlace === undefined) return []

  const parts = byTags(whole, timePlace, table.language !== 'influxql')
  return parts.map((series) => ({ series, timePlace, columns: columnsOf(series, isNumber) }))
}

/** The sources of a table's first lines. They give more lines than a chart draws if the table has more. */
export function lineSources(table: Table, options: LineOptions): LineSource[] {
  const sources: LineSource[] = []
  let lineCount = 0

  for (const series of table.series()) {
    for (const source of options.isFromQueryPage ? queryPageSources(series, table) : templateSources(series, options)) {
      if (source.columns.length > 0) sources.push(source)
      lineCount += source.columns.length
      if (lineCount > LINES_MAX) return sources
    }
  }
  return sources
}

/** A value such as 0 or true says nothing without its key. */
const tagText = (key: string, value: string): string =>
  /^([-\d.]*|true|false)$/.test(value) ? `${key}=${value}` : value

function namedLines({ series, timePlace, columns }: LineSource, result: DrawnResult): NamedLine[] {
  const tags = Object.entries(series.tags).map(([key, value]): [string, string] => [`tag ${key}`, tagText(key, value)])

  // In Flux, the column is always `_value`. In the other languages, the query's author has chosen the tags and the column.
  const isFlux = result.table.language === 'flux'
  const plainName = isFlux ? new Map(quantityParts(series)).get('quantity') : tags.map(([, text]) => text).join(', ')

  return linesOf({ ...series, places: new Map(columns) }, timePlace).map(({ times, values, column }) => ({
    times,
    values,
    plainName: plainName || (PLAIN_COLUMN.test(column) && series.measurement) || column,
    result,
    nameParts: new Map([['result', result.name ?? ''], ...quantityParts(series), ...tags, ['column', column]]),
  }))
}

/** For each line, the parts of its name that tell it apart from others. */
function distinctiveParts(lines: NamedLine[]): [key: string, text: string][][] {
  const differs = (key: string): boolean => new Set(lines.map(({ nameParts }) => nameParts.get(key))).size > 1
  return lines.map(({ nameParts }) => [...nameParts].filter(([key, text]) => text && differs(key)))
}

/** Leaves out a plain column, and then a measurement that is a unit, as far as the names still differ without them. */
function shortNames(lines: NamedLine[], isShortened: boolean): string[] {
  const parts = distinctiveParts(lines)
  const namesWithout = (isSpare: (key: string, text: string) => boolean): string[] =>
    parts.map((all) => all.flatMap(([key, text]) => (isSpare(key, text) ? [] : [text])).join(', '))
  const isPlainColumn = (key: string, text: string): boolean =>
    (key === 'column' && PLAIN_COLUMN.test(text)) || (key === 'quantity' && text === 'value')

  const whole = namesWithout(() => false)
  if (!isShortened) return whole

  const choices = [
    namesWithout((key, text) => isPlainColumn(key, text) || (!key.startsWith('tag ') && isUnit(text))),
    namesWithout(isPlainColumn),
  ]
  const isClear = (names: string[], index: number): boolean =>
    names[index] !== '' && names.filter((name) => name === names[index]).length === 1
  return whole.map((name, index) => choices.find((names) => isClear(names, index))?.[index] ?? name)
}

/** A query's own name replaces all but what tells its lines apart. Equal names are numbered. */
function labelsOf(lines: NamedLine[], { isFromQueryPage }: LineOptions): string[] {
  const names = shortNames(lines, isFromQueryPage)
  const counts = new Map<string, number>()

  return lines.map((line, index) => {
    const given = line.result.label?.trim()
    const siblings = given ? lines.filter(({ result }) => result.label === line.result.label) : []
    const parts = given ? [given, shortNames(siblings, true)[siblings.indexOf(line)]] : [names[index] || line.plainName]
    const label = parts.filter(Boolean).join(', ')
    const count = (counts.get(label) ?? 0) + 1

    counts.set(label, count)
    return label + (count > 1 ? ` (${count})` : '') + (line.result.isOnRightAxis ? ' (right axis)' : '')
  })
}

/** The lines of a chart; `undefined` if no series has both times and numbers. */
export function cellLines(results: DrawnResult[], options: LineOptions): Lines | undefined {
  const found = results.flatMap((result) =>
    lineSources(result.table, options).flatMap((source) => namedLines(source, result)),
  )
  const drawn = found.slice(0, LINES_MAX)
  if (drawn.length === 0) return undefined

  const labels = labelsOf(drawn, options)
  const { times, values, mergedCount } = align(drawn)
  return {
    times,
    lines: values.map((values, index) => ({
      label: labels[index] ?? '',
      quantity: '',
      values,
      isOnRightAxis: drawn[index]?.result.isOnRightAxis === true,
    })),
    mergedCount,
    isCut: values.length < found.length,
  }
}

/** Whether the cell's horizontal axis is a column of numbers, which the console's chart cannot draw. */
export function hasNumericX(results: Result[], cell: CellModel): boolean {
  const column = { kind: 'value', name: cell.xCol } as const
  return results.some(({ table }) => isNumber(table.cell(0, column)))
}
