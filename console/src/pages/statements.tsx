import { useCurrent } from '../current'
import { useDraft } from '../drafts'
import { count, distance, duration } from '../format'
import { useLast } from '../loaded'
import { askFirst } from '../parts/change'
import { type Column, List } from '../parts/list'
import { Page } from '../parts/page'
import { go, link } from '../route'
import { json, request } from '../server/request'

interface Statement {
  digest: string
  normalized_query: string
  sample_query: string
  stmt_type: string
  db: string
  exec_count: number
  error_count: number
  last_error: string
  rows_returned: number
  avg_latency_us: number
  max_latency_us: number
  sum_latency_us: number
  /** In seconds since 1970. */
  last_seen: number
}

const time = (us: number) => duration(us / 1000)

/** What the list can be sorted by, under the names that the node has for it. */
const SORTS: { by: string; name: string; cell(statement: Statement): preact.ComponentChildren }[] = [
  { by: 'latency_total', name: 'Total time', cell: (statement) => time(statement.sum_latency_us) },
  { by: 'latency_avg', name: 'Average time', cell: (statement) => time(statement.avg_latency_us) },
  { by: 'latency_max', name: 'Maximum time', cell: (statement) => time(statement.max_latency_us) },
  { by: 'count', name: 'Executions', cell: (statement) => count(statement.exec_count) },
  {
    by: 'errors',
    name: 'Errors',
    cell: ({ error_count: errors }) => <span class={errors ? 'bad' : ''}>{count(errors)}</span>,
  },
  { by: 'rows', name: 'Rows returned', cell: (statement) => count(statement.rows_returned) },
]

const LISTED_MAX = 200

export function Statements({ parameters }: { parameters: { sort?: string } }) {
  const [lastSort, setLastSort] = useDraft('statements.sort', 'latency_total')
  const sort = parameters.sort ?? lastSort
  const loaded = useLast(
    useCurrent(sort, async (signal) => {
      const parameters = { sort_by: sort, limit: String(LISTED_MAX) }
      return (await json<{ statements: Statement[] }>('api/v1/statements', { parameters, signal })).statements
    }),
  )
  const forget = async () => {
    const run = () => request('api/v1/statements', { method: 'DELETE' })
    if (await askFirst('Reset statistics', 'DELETE /api/v1/statements', run)) loaded.again()
  }
  const sorted = SORTS.map(({ by, ...column }): Column<Statement> => ({
    ...column,
    kind: 'number',
    isSorted: by === sort,
    onSort: () => {
      setLastSort(by)
      go('statements', { sort: by })
    },
  }))
  const tools = (
    <>
      <button type="button" onClick={loaded.again}>
        Reload
      </button>
      <button type="button" onClick={forget}>
        Reset statistics…
      </button>
    </>
  )
  return (
    <Page title="Statements" tools={tools}>
      <p class="lead faint">
        Statistics of this node. Statements that differ only in their literal values are counted together.
      </p>
      <List
        label="Statements"
        loaded={loaded}
        id={({ digest, db }) => digest + db}
        empty={
          <>
            No statements have been recorded since the node started or the statistics were reset. Recording requires{' '}
            <code>statement_summary.enabled</code>.
          </>
        }
        columns={[
          { name: 'Statement', kind: 'long', cell: (statement) => <Text {...statement} /> },
          { name: 'Database', cell: ({ db }) => db },
          ...sorted,
          { name: 'Last executed', cell: ({ last_seen }) => distance(last_seen * 1000) },
        ]}
      />
      {loaded.value?.length === LISTED_MAX && (
        <p class="note below">Only the top {LISTED_MAX} statements are listed.</p>
      )}
    </Page>
  )
}

/** A statement that only reads is a link to its answer. */
function Text({ normalized_query: text, sample_query: sample, db, last_error: error, stmt_type: type }: Statement) {
  return (
    <>
      {!/^(select|explain|show_.*)$/.test(type) ? (
        <code>{text}</code>
      ) : (
        <a href={link('query', { db, q: sample })}>
          <code>{text}</code>
        </a>
      )}
      {error && <small class="bad">Last error: {error}</small>}
    </>
  )
}
