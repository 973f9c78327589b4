/** How a cell's options turn a number into a text and a colour. */
import type { Cell } from '../../server/query'
import { asNumber, asRecords, asText, type DashboardCell } from '../document'

/** InfluxDB's limit. */
const DECIMAL_PLACES_MAX = 10

export interface Threshold {
  type: string
  value: number
  /** A CSS colour. */
  colour: string
  isBase: boolean
}

const fixedFormats = new Map<number, Intl.NumberFormat>()

function fixedFormat(digits: number): Intl.NumberFormat {
  const options = { minimumFractionDigits: digits, maximumFractionDigits: digits }
  const format = fixedFormats.get(digits) ?? new Intl.NumberFormat('en', options)

  fixedFormats.set(digits, format)
  return format
}

/** `undefined` if the cell does not fix them. */
export function decimalPlacesOf({ decimalPlaces, enforceDecimals }: DashboardCell): number | undefined {
  const digits = enforceDecimals === false ? undefined : asNumber(decimalPlaces)
  return digits === undefined ? undefined : Math.min(Math.max(Math.round(digits), 0), DECIMAL_PLACES_MAX)
}

/** As in InfluxDB, a fraction gets two decimal places. A number that would then look like 0 gets more. */
function automaticPlaces(value: number | bigint): number {
  if (typeof value === 'bigint' || Number.isInteger(value) || !Number.isFinite(value)) return 0

  const leadingZeros = -Math.floor(Math.log10(Math.abs(value))) - 1
  return Math.min(2 + Math.max(leadingZeros, 0), DECIMAL_PLACES_MAX)
}

export function numberText(value: number | bigint, cell: DashboardCell): string {
  // A small negative number must not become "-0.00".
  return fixedFormat(decimalPlacesOf(cell) ?? automaticPlaces(value))
    .format(value)
    .replace(/^-(?=[0.]+$)/, '')
}

/** A single value with the cell's prefix and suffix. */
export function valueText(value: Cell, cell: DashboardCell): string {
  const text = typeof value === 'number' || typeof value === 'bigint' ? numberText(value, cell) : String(value)
  return asText(cell.prefix) + text + asText(cell.suffix)
}

/** The cell's colours of these types, from the lowest value to the highest. A template leaves out a value of 0. */
export function thresholdsOf(cell: DashboardCell, ...types: string[]): Threshold[] {
  const colours = asRecords(cell.colors).filter(({ type }) => types.includes(asText(type)))
  const base = colours.find(({ id }) => id === 'base') ?? colours[0]

  return colours
    .map((entry) => ({
      type: asText(entry.type),
      value: asNumber(entry.value) ?? 0,
      colour: /^#([\da-f]{3}){1,2}$/i.test(asText(entry.hex)) ? asText(entry.hex) : 'var(--accent)',
      isBase: entry === base,
    }))
    .sort((a, b) => a.value - b.value)
}

/** The highest threshold that a value has reached, or else the base. */
export function reachedThreshold(value: Cell | undefined, thresholds: Threshold[]): Threshold | undefined {
  const isNumber = typeof value === 'number' || typeof value === 'bigint'
  const reached = isNumber ? thresholds.filter((threshold) => value >= threshold.value) : []
  return reached.at(-1) ?? thresholds.find(({ isBase }) => isBase)
}
