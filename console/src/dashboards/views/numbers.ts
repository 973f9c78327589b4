/** How a cell's options turn a number into a text and a colour. */
import type { Cell } from '../../server/query'
import { type CellModel, DECIMAL_PLACES_MAX, type Threshold } from '../model'

/** Home Assistant names a measurement after the unit of its sensors. */
const UNIT =
  /^(°[CF]?|%|[kM]?(W|Wh|VA)|m?[VA]|Hz|[hk]?Pa|m?bar|lx|pp[mb]|dBm?|[mck]m|m³|L|km\/h|m\/s|[µμ]g\/m³|[kMG]i?B)$/

/** A number with more digits than this has been computed, and was not written that way. */
const WRITTEN_DIGITS = 8
/** Beyond this many digits, a float has only the errors of its arithmetic. */
const EXACT_DIGITS = 12
const COMPUTED_DIGITS = 4

export const isUnit = (measurement: string): boolean => UNIT.test(measurement)

/** Rounds a computed number to four digits, but to no fewer than two decimals. One such as 52.520008 stays as it is. */
export function readable(value: number): number {
  if (Number.isInteger(value) || !Number.isFinite(value)) return value

  const written = Number(value.toPrecision(WRITTEN_DIGITS))
  if (written === Number(value.toPrecision(EXACT_DIGITS))) return written
  return Number(Math.abs(value) >= 100 ? value.toFixed(2) : value.toPrecision(COMPUTED_DIGITS))
}

const fixedFormats = new Map<number, Intl.NumberFormat>()

function fixedFormat(digits: number): Intl.NumberFormat {
  const options = { minimumFractionDigits: digits, maximumFractionDigits: digits }
  const format = fixedFormats.get(digits) ?? new Intl.NumberFormat('en', options)

  fixedFormats.set(digits, format)
  return format
}

/** As in InfluxDB, a fraction gets two decimal places. A number that would then look like 0 gets more. */
function automaticPlaces(value: number | bigint): number {
  if (typeof value === 'bigint' || Number.isInteger(value) || !Number.isFinite(value)) return 0

  const leadingZeros = -Math.floor(Math.log10(Math.abs(value))) - 1
  return Math.min(2 + Math.max(leadingZeros, 0), DECIMAL_PLACES_MAX)
}

export function numberText(value: number | bigint, cell: Pick<CellModel, 'decimalPlaces'>): string {
  // A small negative number must not become "-0.00".
  return fixedFormat(cell.decimalPlaces ?? automaticPlaces(value))
    .format(value)
    .replace(/^-(?=[0.]+$)/, '')
}

/** A single value with the cell's prefix and suffix. */
export function valueText(value: Cell, cell: CellModel): string {
  const text = typeof value === 'number' || typeof value === 'bigint' ? numberText(value, cell) : String(value)
  return cell.prefix + text + cell.suffix
}

/** The cell's colours of these types, from the lowest value to the highest. */
export function thresholdsOf(cell: CellModel, ...types: string[]): Threshold[] {
  const colours = cell.colours.filter(({ type }) => types.includes(type))
  const base = colours.find(({ isBase }) => isBase) ?? colours[0]

  return colours.map((colour) => ({ ...colour, isBase: colour === base })).sort((a, b) => a.value - b.value)
}

/** The highest threshold that a value has reached, or else the base. */
export function reachedThreshold(value: Cell | undefined, thresholds: Threshold[]): Threshold | undefined {
  const isNumber = typeof value === 'number' || typeof value === 'bigint'
  const reached = isNumber ? thresholds.filter((threshold) => value >= threshold.value) : []
  return reached.at(-1) ?? thresholds.find(({ isBase }) => isBase)
}
