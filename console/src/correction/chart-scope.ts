/** Finds out which raw points are behind a chart. */
import { influxqlFilter } from '../alerts/filters'
import { chartSource } from '../alerts/from-query'
import { isWord, shapeOf, splitBefore, textOf } from '../alerts/phrases'
import { beginsClause } from '../alerts/typed-query'
import type { Source } from '../explorer/lookup'
import type { QuerySpec } from '../explorer/query-spec'
import { activeSelection } from '../explorer/selection'
import { isPlainString } from '../flux/script'
import { type Range, usesVariable, withRange } from '../influxql/range'
import { statements } from '../influxql/statements'
import { isSignificant, type Token, tokens } from '../influxql/tokens'
import { type Language, languageOf } from '../language'
import { chartOf } from '../result/lines'
import type { Table } from '../result/table'

/** A measurement under the names that the chart's query uses, and the part of it that the query reads. */
export interface ChartScope extends Source {
  /** Only InfluxQL follows mappings, so the same names may mean another bucket in SQL and Flux. */
  usesMappings: boolean
  /** The field to list first, if the measurement has it. */
  field: string
  /** A `WHERE` clause in InfluxQL, which is empty for all points. */
  where: string
  /** The query's `tz()`, which gives the dates in its condition their meaning. */
  timeZone: string
  /** The parts of a typed query that the clause does not follow. */
  leftOut: string[]
}

const fromsIn = (all: Token[]): Token[] => all.filter((token) => isWord(token, 'from'))

/** Whether a typed query names its bucket in a form that leaves no doubt. A guess could lead to other readings. */
function hasPlainSource(text: string, language: Language): boolean {
  if (language === 'influxql') return statements(text).length === 1

  const all = tokens(text, language).filter(isSignificant)
  const [from, secondFrom] = fromsIn(all)
  if (!from || secondFrom) return false
  if (language === 'sql') return true

  const start = all.indexOf(from)
  const [, , name, , bucket] = all.slice(start)
  const isLiteral = shapeOf(all.slice(start + 1, start + 6)) === '( N : S )' && isPlainString(bucket)
  return isLiteral && name === all.find((token) => isWord(token, 'bucket'))
}

/** The clauses of an InfluxQL statement without a subquery choose the same points in the list as in the chart. */
function ownClauses(text: string): Pick<ChartScope, 'where' | 'timeZone'> | undefined {
  const [select = []] = statements(text)
  if (fromsIn(select).length > 1) return undefined

  const clauses = splitBefore(select, beginsClause)
  const clause = (word: string): string => textOf(clauses.find(([first]) => isWord(first, word)) ?? [])
  return { where: clause('where'), timeZone: clause('tz') }
}

/** The times that a chart covers. A time bucket may be drawn at its start or at its end, so each side gets one more. */
function chartedRange(result: Table): Range | undefined {
  const times = chartOf(result)?.times
  if (!times) return undefined

  const step = times.slice(1).reduce((least, time, index) => Math.min(least, time - (times[index] ?? 0)), Infinity)
  return { from: (times[0] ?? 0) - step, to: (times.at(-1) ?? 0) + step }
}

/** `range` is what the query's variables stand for. Returns `undefined` unless the query plainly names its source. */
export function chartScope(spec: QuerySpec, range: Range, result: Table): ChartScope | undefined {
  const text = spec.q ?? ''
  const language = languageOf(spec)
  const isBuilt = activeSelection(spec) !== undefined
  if (!isBuilt && !hasPlainSource(text, language)) return undefined

  const { watched, leftOut } = chartSource(spec)
  const { filters, ...source } = watched
  if (!source.database || !source.measurement) return undefined

  const usesMappings = language === 'influxql'
  const clauses = usesMappings && ownClauses(withRange(text, range))
  if (clauses) return { ...source, ...clauses, usesMappings, leftOut: [] }

  const charted = usesVariable(text, '$time', language) ? range : chartedRange(result)
  if (!charted) return undefined

  const conditions = [withRange('$time', charted), ...filters.map((filter) => `(${influxqlFilter(filter)})`)]
  const where = `WHERE ${conditions.join(' AND ')}`
  return { ...source, usesMappings, where, timeZone: '', leftOut: isBuilt ? [] : leftOut }
}
