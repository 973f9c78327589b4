/** Recognizes days, weeks and months by the times in a result, where the statement does not name them. */
import {
  ALL_TIMES,
  intervalOf,
  type Range,
  rangeBounds,
  statementTokens,
  usesVariable,
  withRange,
} from '../influxql/range'
import { groupsByTime } from '../influxql/statements'
import { type Token, unquote } from '../influxql/tokens'
import type { Language } from '../language'
import { clockAt, type Division, isKnownZone, periodStart, timeAt } from '../time/calendar'
import { influxqlZone, namedDivisions } from '../time/grouping'
import { DAY_MS } from '../time/zone'
import { timePlaceOf } from './lines'
import type { Table } from './table'

/** So many times are enough to tell the length of their time buckets. */
const SAMPLE = 20
const FEW_TIMES = 3
const WEEK_MS = 7 * DAY_MS
const MONTH_COUNTS = [1, 3, 12]

/**
 * The zone of a statement's days, unless its result need not be judged. Points that are written once a day are no time
 * buckets, so the statement must group. Any function of SQL may take the zone, whose name then stands among its strings.
 */
function zoneToJudge(statement: Token[], language: Language, range: Range): string | undefined {
  if (namedDivisions(statement, language, intervalOf(range)).length > 0) return undefined

  if (language === 'sql') {
    const texts = statement.filter(({ kind }) => kind === 'string').map(unquote)
    const isGrouped = statement.some(({ text }) => text.toUpperCase() === 'GROUP')
    return isGrouped ? (texts.find((text) => text.includes('/') && isKnownZone(text)) ?? 'UTC') : undefined
  }

  const timeZone = influxqlZone(statement)
  return groupsByTime(statement) && isKnownZone(timeZone) ? timeZone : undefined
}

/** The different times of a table, the earliest first. A date stands for its midnight in the zone. */
function distinctTimes(table: Table, timeZone: string): number[] {
  const texts = new Set<string>()
  for (const series of table.series()) {
    const timeIndex = timePlaceOf(series, table)
    if (timeIndex === undefined) continue
    for (const row of series.rows) texts.add(String(row[timeIndex]))
  }

  return [...texts]
    .filter((text) => !Number.isNaN(Date.parse(text)))
    .map((text) => (text.includes('T') ? Date.parse(text) : timeAt(Date.parse(text), timeZone)))
    .sort((a, b) => a - b)
}

const greatestDivisor = (a: number, b: number): number => (b === 0 ? a : greatestDivisor(b, a % b))

/**
 * The division of a day or longer at whose starts all the times lie. Several times give the longest one that fits. A
 * single time must be a midnight before the range, and gives the shortest one that reaches the range.
 */
function fittingDivision(times: number[], timeZone: string, from: number): Division | undefined {
  const sample = times.slice(0, SAMPLE)
  const clocks = sample.map((time) => clockAt(time, timeZone))
  const [first = 0] = sample
  const [firstClock = 0] = clocks
  const days = (ms: number): Division => ({ length: { ms }, offsetMs: firstClock % ms, timeZone })
  const months = MONTH_COUNTS.map((count): Division => ({ length: { months: count }, offsetMs: 0, timeZone }))

  // A single time in the range may be that of a point, or the start of an hour.
  if (sample.length === 1 && first >= from) return undefined

  const stepMs = clocks.reduce((step, clock) => greatestDivisor(clock - firstClock, step), 0)
  if ((stepMs || firstClock) % DAY_MS !== 0) return undefined

  // A few days that lie apart are more likely to be all the days with points than to be longer time buckets.
  const isSparse = stepMs !== WEEK_MS && sample.length <= FEW_TIMES
  const candidates = stepMs
    ? [...months.reverse(), days(isSparse ? DAY_MS : stepMs), days(stepMs)]
    : [days(DAY_MS), ...months, days(WEEK_MS)]

  // A first time bucket that ends before the range is none: InfluxQL gives some totals the time 0.
  return candidates.find(
    (division) =>
      sample.every((time) => periodStart(time, division) === time) && periodStart(first, division, 1) > from,
  )
}

/**
 * The range with the days, weeks or months that the result of each statement has, and whether the statements must run
 * again with it. Only a time before the range's start proves that a row stands for a time bucket that the range has cut.
 */
export function withResultDays(
  text: string,
  language: Language,
  range: Range,
  tables: Table[],
  now: number,
): { range: Range; isPartial: boolean } {
  if (language === 'flux') return { range, isPartial: false }

  const bounds = (usesVariable(text, '$time', language) && rangeBounds(range, now)) || ALL_TIMES
  const judged = statementTokens(text, language).map((statement, index) => {
    const table = tables[index]
    const timeZone = zoneToJudge(statement, language, range)
    if (!table || !timeZone) return {}

    const times = distinctTimes(table, timeZone)
    const division = times.length > 0 ? fittingDivision(times, timeZone, bounds.from) : undefined
    return { division, beginsEarlier: times.some((time) => time < bounds.from) }
  })

  const cut = judged.map(({ division, beginsEarlier }) => (beginsEarlier ? division : undefined))
  const grown = { ...range, resultDivisions: cut }
  const isPartial = cut.some(Boolean) && withRange(text, grown, language) !== withRange(text, range, language)
  if (isPartial) return { range: grown, isPartial }

  return { range: { ...range, resultDivisions: judged.map(({ division }) => division) }, isPartial }
}
