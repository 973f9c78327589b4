/** How a cell's options turn a number into a text and a colour. */
import type { Cell } from '../../server/query'
import { type CellModel, DECIMAL_PLACES_MAX, type Threshold } from '../model'

/** Home Assistant names a measurement after the unit of its sensors. */
const UNIT =
  /^(°[CF]?|%|[kM]?(W|Wh|VA)|m?[VA]|Hz|[hk]?Pa|m?bar|lx|pp[mb]|dBm?|[mck]m|m³|L|km\/h|m\/s|[µμ]g\/m³|[kMG]i?B)$/

/** A number with more digits than this has probably been computed. */
const WRITTEN_DIGITS = 14
/** Beyond this many digits, a computed float may have only the errors of its arithmetic. */
const EXACT_DIGITS = 12
/** Such errors show as a run of zeros or nines, from this digit to the last exact one. */
const RUN_START_DIGIT = 10
const COMPUTED_DIGITS = 4

export const isUnit = (measurement: string): boolean => UNIT.test(measurement)

const rounded = (value: number, digits: number): number => Number(value.toPrecision(digits))

const looksWritten = (value: number): boolean =>
  Number.isInteger(value) || !Number.isFinite(value) || rounded(value, WRITTEN_DIGITS) === value

/** Turns 0.31900000000007367 into 0.319. Any number without such a run of zeros or nines keeps all its digits. */
export function withoutFloatError(value: number): number {
  const exact = rounded(value, EXACT_DIGITS)
  return !looksWritten(value) && exact === rounded(value, RUN_START_DIGIT - 1) ? exact : value
}

/** Rounds a computed number to four digits, but to no fewer than two decimals. One such as 52.5200083 stays as it is. */
export function readable(value: number): number {
  const exact = withoutFloatError(value)
  if (looksWritten(exact)) return exact

  return Math.abs(value) >= 100 ? Number(value.toFixed(2)) : rounded(value, COMPUTED_DIGITS)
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
