/** Chooses `v.windowPeriod` as InfluxDB's web interface does: by the range that a script reads. */
import type { Token } from '../influxql/tokens'
import { DAY_MS, MINUTE_MS } from '../time/zone'
import { beginsArgument, enclosingBrackets, follows, significantTokens } from './script'

export interface Bounds {
  from: number
  to: number
}

const HOUR_MS = 60 * MINUTE_MS
const WINDOWS_PER_RANGE = 360

/** The windows of the ranges that InfluxDB's menu offers. */
const FIXED_WINDOWS_MS = new Map([
  [MINUTE_MS, 1000],
  [5 * MINUTE_MS, 10_000],
  [15 * MINUTE_MS, 10_000],
  [HOUR_MS, 10_000],
  [3 * HOUR_MS, MINUTE_MS],
  [6 * HOUR_MS, MINUTE_MS],
  [12 * HOUR_MS, 2 * MINUTE_MS],
  [DAY_MS, 4 * MINUTE_MS],
  [2 * DAY_MS, 10 * MINUTE_MS],
  [7 * DAY_MS, 30 * MINUTE_MS],
  [30 * DAY_MS, HOUR_MS],
])

const UNIT_MS = new Map([
  ['ns', 1e-6],
  ['us', 1e-3],
  ['µs', 1e-3],
  ['ms', 1],
  ['s', 1000],
  ['m', MINUTE_MS],
  ['h', HOUR_MS],
  ['d', DAY_MS],
  ['w', 7 * DAY_MS],
  ['mo', 30 * DAY_MS],
  ['y', 365 * DAY_MS],
])

/** NaN for a text that is no duration. */
export function durationMs(text: string): number {
  if (!/^(\d+[a-zµ]+)+$/.test(text)) return Number.NaN

  const terms = [...text.matchAll(/(\d+)(\D+)/g)]
  return terms.reduce((sum, [, count, unit = '']) => sum + Number(count) * (UNIT_MS.get(unit) ?? Number.NaN), 0)
}

/** Works out the times in a script's calls of `range`. A time that it cannot know is NaN. */
class RangeReader {
  private readonly all: Token[]

  constructor(
    script: string,
    private readonly dashboard: Bounds,
    private readonly now: number,
  ) {
    this.all = significantTokens(script)
  }

  /** The time of the expression that begins at `index`. `mayLookUp` lets it be a name that the script assigns. */
  private timeAt(index: number, mayLookUp: boolean): number {
    const text = this.all[index]?.text ?? ''
    if (text === 'v.timeRangeStart') return this.dashboard.from
    if (text === 'v.timeRangeStop') return this.dashboard.to
    if (text === 'now') return this.now
    if (text === '-') return this.now - durationMs(this.all[index + 1]?.text ?? '')
    if (/^\d{4}-/.test(text)) return Date.parse(text)
    if (/^\d/.test(text)) return this.now + durationMs(text)

    const isName = mayLookUp && [',', ')'].includes(this.all[index + 1]?.text ?? '')
    const assigned = isName ? this.all.findIndex((_, at) => follows(this.all, at, text, '=')) : -1
    return assigned < 0 ? Number.NaN : this.timeAt(assigned, false)
  }

  ranges(): Bounds[] {
    const brackets = enclosingBrackets(this.all)
    const calls = new Map<number, Bounds>()

    for (const [index, { text }] of this.all.entries()) {
      const bracket = brackets[index]
      if (bracket?.call?.name !== 'range' || !beginsArgument(this.all, index)) continue

      const range = calls.get(bracket.open) ?? { from: Number.NaN, to: this.now }
      const valueIndex = this.all[index + 1]?.text === ':' ? index + 2 : index
      if (text === 'start') range.from = this.timeAt(valueIndex, true)
      if (text === 'stop') range.to = this.timeAt(valueIndex, true)
      calls.set(bracket.open, range)
    }

    return [...calls.values()]
  }
}

/** The window in milliseconds. Of several ranges, the shortest counts, and the chosen range stands in for an unknown one. */
export function windowPeriodMs(script: string, dashboard: Bounds, now: number): number {
  const chosenLength = dashboard.to - dashboard.from
  const lengths = new RangeReader(script, dashboard, now)
    .ranges()
    .map(({ from, to }) => (Number.isNaN(to - from) ? chosenLength : to - from))
    .filter((length) => length > 0)
  const shortest = lengths.length > 0 ? Math.min(...lengths) : chosenLength

  return FIXED_WINDOWS_MS.get(shortest) ?? Math.max(1, Math.round(shortest / WINDOWS_PER_RANGE))
}
