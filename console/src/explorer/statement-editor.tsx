/** The editor of a query, with the example and the completions of its language. */
import type { JSX } from 'preact'
import { type Language, languageOf } from '../language'
import { Editor } from '../parts/editor'
import { choicesAt } from '../server/choices'
import { fluxChoicesAt } from '../server/flux-choices'
import { sqlChoicesAt } from '../server/sql-choices'
import type { QuerySpec } from './query-spec'

const EXAMPLES: Record<Language, string> = {
  influxql: 'SELECT mean("usage") FROM "cpu" WHERE $time GROUP BY time($interval), "host"',
  sql: 'SELECT toStartOfInterval(time, $interval) AS t, host, avg(usage) FROM cpu WHERE $time GROUP BY t, host ORDER BY t',
  flux: 'from(bucket: "db") |> range(start: v.timeRangeStart, stop: v.timeRangeStop) |> aggregateWindow(every: v.windowPeriod, fn: mean)',
}

const COMPLETIONS = { influxql: choicesAt, sql: sqlChoicesAt, flux: fluxChoicesAt }

interface Props {
  spec: QuerySpec
  database: string
  error?: { message: string; from: number }
  onChange(text: string): void
  onRun(): void
}

export function StatementEditor({ spec, database, ...others }: Props): JSX.Element {
  const language = languageOf(spec)

  return (
    <Editor
      {...others}
      text={spec.q ?? ''}
      label="Statements"
      language={language}
      placeholder={EXAMPLES[language]}
      choicesAt={(text, index) => COMPLETIONS[language](text, index, database, spec.rp)}
    />
  )
}
