/** Finds the rankings among results: rows that each have a label and numbers, and no time axis. */
import type { Cell } from '../server/query'
import { isNumber, isTime } from './lines'
import type { Column, Table } from './table'

/** More would push the table off the screen. */
const BARS_MAX = 25
const COLUMNS_MAX = 3

export interface Bars {
  /** The columns of numbers. */
  names: string[]
  /** Each has a value for each name. A null, or a number that is not finite, gets no bar. */
  rows: { label: string; values: (number | undefined)[] }[]
  /** How many rows and columns of numbers the table has. */
  total: { rows: number; columns: number }
}

const finite = (cell: Cell | undefined): number | undefined =>
  isNumber(cell) && Number.isFinite(Number(cell)) ? Number(cell) : undefined

/** InfluxQL gives every row a time, also one that sums up a whole series or is the result of `top`. */
function isInfluxqlRanking(table: Table): boolean {
  const names = table.columns.map(({ name }) => name)
  if (!names.includes('time')) return false
  return names.includes('top') || names.includes('bottom') || [...table.series()].length === table.size
}

/** The bars of a table that the user wants ranked, even if it has only one row. */
export function rankingOf(table: Table): Bars | undefined {
  const isInfluxql = table.language === 'influxql'
  if (isInfluxql && !isInfluxqlRanking(table)) return undefined

  const indexes = Array.from({ length: table.size }, (_, row) => row)
  const firstValue = (column: Column): Cell | undefined =>
    table.cell(indexes.find((row) => (table.cell(row, column) ?? null) !== null) ?? 0, column)
  const varies = (column: Column): boolean => indexes.some((row) => table.cell(row, column) !== table.cell(0, column))
  const isLabel = (cell: Cell | undefined): boolean => typeof cell === 'string' && !isTime(cell)
  const labels = table.columns.filter((column) => isLabel(firstValue(column)) && (table.size === 1 || varies(column)))
  const numbers = table.columns.filter((column) => isNumber(firstValue(column)))
  if (!numbers.length || (!labels.length && table.size > 1)) return undefined

  const drawn = numbers.slice(0, COLUMNS_MAX)
  const rows = indexes.map((row) => ({
    label: labels.map((column) => table.cell(row, column) ?? '').join(', '),
    values: drawn.map((column) => finite(table.cell(row, column))),
  }))
  // A label that repeats marks raw points, not a ranking.
  if (new Set(rows.map(({ label }) => label)).size < rows.length) return undefined

  // SQL and Flux keep the order that the user has asked for. InfluxQL cannot order by a value.
  if (isInfluxql) {
    const direction = /^(bottom|min)$/.test(drawn[0]?.name ?? '') ? 1 : -1
    const rank = ({ values: [first] }: Bars['rows'][number]): number =>
      first === undefined ? Number.MAX_VALUE : direction * first
    rows.sort((a, b) => rank(a) - rank(b))
  }
  const total = { rows: rows.length, columns: numbers.length }
  return { names: drawn.map(({ name }) => name), rows: rows.slice(0, BARS_MAX), total }
}

/** The bars of a table that is evidently a ranking. `hasLines` says whether it could also be drawn over time. */
export function barsOf(table: Table, hasLines: boolean): Bars | undefined {
  const prefersLines = hasLines && table.language !== 'influxql'
  return table.size < 2 || prefersLines ? undefined : rankingOf(table)
}

/** Where a bar begins and how long it is, in percent of an axis that holds zero and all values. */
export function barExtent(value: number, all: number[]): { start: number; length: number } {
  const min = Math.min(0, ...all)
  const range = Math.max(0, ...all) - min || 1
  return { start: 100 * ((Math.min(value, 0) - min) / range), length: 100 * (Math.abs(value) / range) }
}
