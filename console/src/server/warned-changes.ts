/** Decides which of the node's warnings about past changes are still shown. */
import { hasPassword, statementTexts, withoutOptions } from '../influxql/statements'
import type { Part, Statements } from './query'

/** A confirmed change, and what the node has said about it. */
export interface WarnedChange {
  /** Missing if it may have a password. */
  statement?: string
  database?: string
  warnings: string[]
}

const replaces = (later: WarnedChange, earlier: WarnedChange): boolean =>
  later.statement !== undefined &&
  earlier.statement !== undefined &&
  later.database === earlier.database &&
  withoutOptions(later.statement) === withoutOptions(earlier.statement)

/** Adds the warnings of confirmed statements, and drops the earlier ones about the objects that they have changed. */
export function withChanges(before: WarnedChange[], { text, target }: Statements, results: Part[]): WarnedChange[] {
  const texts = hasPassword(text) ? [] : statementTexts(text)
  let changes = before

  for (const { statement_id, messages = [], error } of results) {
    const warnings = messages.map((message) => message.text)
    const change = { statement: texts[statement_id], database: target.database, warnings }
    if (!error) changes = changes.filter((earlier) => !replaces(change, earlier))
    if (warnings.length > 0) changes = [...changes, change]
  }
  return changes
}
