/** The texts of a chart's axes and legend. */
import { DAY_MS, MINUTE_MS, wallClock, type Zone } from '../time/zone'

const PREFIXES: [size: number, symbol: string][] = [
  [1e12, 'T'],
  [1e9, 'G'],
  [1e6, 'M'],
]
/** Outside these limits, an exponent is easier to read than the zeros. */
const PLAIN = { min: 1e-6, max: 1e15 }
const LEGEND_DIGITS = 8

const plain = new Intl.NumberFormat('en', { maximumSignificantDigits: 17 })

function numberText(value: number, digits: number, size: number): string {
  const rounded = Number(value.toPrecision(digits))
  if (rounded === 0) return '0'
  return size < PLAIN.min || size >= PLAIN.max ? rounded.toExponential() : plain.format(rounded)
}

/** Labels for the value axis, with as many digits as it takes to tell them apart. */
export function valueLabels(ticks: number[], step: number): string[] {
  const size = Math.max(...ticks.map(Math.abs))
  const digits = Math.min(Math.max(Math.ceil(Math.log10(size / step)) + 2, 2), 17) || 2
  const prefix = size < PLAIN.max ? PREFIXES.find(([unit]) => size >= unit && step >= unit / 1000) : undefined
  const [unit, symbol] = prefix ?? [1, '']
  return ticks.map((tick) => (tick ? `${numberText(tick / unit, digits, size)}${symbol}` : '0'))
}

export function legendValue(value: number): string {
  const size = Math.abs(value)
  // Rounding must not reach the digits before the decimal point.
  const digits = size < PLAIN.max ? Math.max(LEGEND_DIGITS, Math.ceil(Math.log10(size + 1))) : LEGEND_DIGITS
  return numberText(value, digits, size)
}

/** Labels for the time axis. The date is shown where it changes. */
export function timeLabels(ticks: number[], stepMs: number, zone: Zone): string[] {
  const clockLength = stepMs >= MINUTE_MS ? 5 : stepMs >= 1000 ? 8 : 12
  const clocks = ticks.map((tick) => wallClock(tick, zone).split(' '))
  return clocks.map(([date = '', clock = ''], index) => {
    if (stepMs >= DAY_MS) return date
    return clock.slice(0, clockLength) + (date === clocks[index - 1]?.[0] ? '' : `\n${date}`)
  })
}
