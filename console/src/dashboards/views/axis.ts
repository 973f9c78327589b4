/** The options of a chart's axes. */
import { legendValue, valueLabels } from '../../chart/labels'
import type { AxisName, AxisOptions, CellModel } from '../model'
import { numberText, readable } from './numbers'

const UNIT_PREFIXES = ['', 'k', 'M', 'G', 'T', 'P', 'E']
const LEGEND_DIGITS = 4

/** Limits in the wrong order do not count. */
export function axisOptions(cell: CellModel, name: AxisName): AxisOptions {
  const { min, max, ...others } = cell.axes[name]
  const isReversed = min !== undefined && max !== undefined && min >= max
  return isReversed ? others : cell.axes[name]
}

/** The unit in which numbers of this size are shown. Templates complete a binary K with the suffix "iB". */
function unitFor(size: number, factor: number | undefined): { unit: number; symbol: string } {
  if (!factor) return { unit: 1, symbol: '' }

  const power = UNIT_PREFIXES.filter((_, power) => power > 0 && size >= factor ** power).length
  const symbol = UNIT_PREFIXES[power] ?? ''
  return { unit: factor ** power, symbol: factor === 1024 ? symbol.toUpperCase() : symbol }
}

/** A suffix such as " B/s" keeps its space before the whole unit, as in "5 kB/s". */
function withUnit(number: string, symbol: string, { prefix, suffix }: AxisOptions): string {
  const joinsSymbol = /^ (i?B|bits?|bps|W|Wh|Hz|V|A|J)\b/.test(suffix)
  return prefix + number + (joinsSymbol ? ` ${symbol}${suffix.slice(1)}` : symbol + suffix)
}

export function tickLabels(ticks: number[], step: number, options: AxisOptions): string[] {
  if (!options.factor) return valueLabels(ticks, step).map((label) => withUnit(label, '', options))

  // Each tick has its own unit, because 650 is easier to read than 0.65k.
  return ticks.map((tick) => {
    const { unit, symbol } = unitFor(Math.abs(tick), options.factor)
    // A tick that is only one step from zero would get two digits, and 512 needs three.
    const [label = ''] = valueLabels([tick / unit], step / unit / 10)
    return withUnit(label, symbol, options)
  })
}

export function legendText(value: number, options: AxisOptions, decimalPlaces?: number): string {
  const { unit, symbol } = unitFor(Math.abs(value), options.factor)
  if (decimalPlaces !== undefined) return withUnit(numberText(value / unit, { decimalPlaces }), symbol, options)

  return withUnit(
    legendValue(unit === 1 ? readable(value) : Number((value / unit).toPrecision(LEGEND_DIGITS))),
    symbol,
    options,
  )
}
