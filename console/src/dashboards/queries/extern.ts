/** Builds `option v = {…}` as a syntax tree, so that no variable's value is ever part of a script's text. */
import { windowPeriodMs } from '../../flux/window-period'
import { ALL_TIMES, type Range, rangeBounds, secondsOf, startUntilNow } from '../../influxql/range'

type Node = Record<string, unknown>

const identifier = (name: string): Node => ({ type: 'Identifier', name })
const string = (value: string): Node => ({ type: 'StringLiteral', value })
const time = (ms: number): Node => ({ type: 'DateTimeLiteral', value: new Date(ms).toISOString() })
const duration = (magnitude: number, unit: string): Node => ({ type: 'DurationLiteral', values: [{ magnitude, unit }] })

/** As in InfluxDB, a range that moves with the clock starts at a negative duration. */
function rangeMembers(script: string, range: Range, now: number): [string, Node][] {
  const bounds = rangeBounds(range, now) ?? ALL_TIMES
  const seconds = 'last' in range ? secondsOf(range) : undefined
  const start =
    seconds === undefined
      ? time(bounds.from)
      : { type: 'UnaryExpression', operator: '-', argument: duration(seconds, 's') }
  const endsNow = seconds !== undefined || startUntilNow(range, now) !== undefined
  const stop = endsNow ? { type: 'CallExpression', callee: identifier('now'), arguments: [] } : time(bounds.to)

  return [
    ['timeRangeStart', start],
    ['timeRangeStop', stop],
    ['windowPeriod', duration(windowPeriodMs(script, bounds, now), 'ms')],
  ]
}

export function externOf(script: string, values: [string, string][], range: Range, now: number): Node {
  const members = [
    ...values.map(([name, value]) => [name, string(value)] as const),
    ...rangeMembers(script, range, now),
  ]
  const properties = members.map(([name, value]) => ({ type: 'Property', key: string(name), value }))
  const assignment = { type: 'VariableAssignment', id: identifier('v'), init: { type: 'ObjectExpression', properties } }

  return { type: 'File', body: [{ type: 'OptionStatement', assignment }] }
}
