import { query, type Series } from './query'
import { json } from './request'

/** A row of `SHOW BACKFILLS`. */
export interface Backfill {
  state: string
  from: string | null
  to: string | null
  percent: number
  /** Does not count the points of a batch in which some points were rejected. */
  points_written: number
  error: string | null
}

/** Results of a continuous query or a task that may differ from their source. */
export interface Outdated {
  from: string
  to: string
  measurement?: string | null
  /** Why, and what to do. */
  message: string
}

/** An entry of `/api/v1/continuous_queries`. A query that never runs has only a state and an error. */
export interface Runs {
  state: 'running' | 'waiting' | 'failing' | 'idle'
  created?: string
  /** When the last run was due. Before the first run, this is a time before `created`. */
  last_run?: string | null
  next_run?: string
  /** Of the last successful run on this node, like `duration_seconds`. */
  points_written?: number
  duration_seconds?: number
  /** The number of failures since the last completed run. A run whose points were rejected only sets `last_error`. */
  failures?: number
  last_error?: string | null
  /** For example, that the source's retention policy is too short for the query's intervals. */
  warning?: string
  /** Missed intervals that were too old to be computed automatically. */
  left_out?: { from: string; to: string }
  outdated?: Outdated[]
}

interface QueryName {
  database: string
  name: string
}

export interface ContinuousQuery extends QueryName {
  text: string
  backfill?: Backfill
  /** Only administrators may see the runs. */
  runs?: Runs
}

export const queryKey = ({ database, name }: QueryName): string => JSON.stringify([database, name])

/** The rows of a statement that returns one series for each database, as objects. */
function records<T>(series: Series[]): (T & QueryName)[] {
  return series.flatMap(({ name: database, columns, values = [] }) =>
    values.map((row) => {
      const cells = Object.fromEntries(columns.map((column, index) => [column, row[index]]))
      return { ...cells, database } as T & QueryName
    }),
  )
}

const byQuery = <T extends QueryName>(items: T[]): Map<string, T> =>
  new Map(items.map((item) => [queryKey(item), item]))

/** All continuous queries that the user may see. `database` is any database that the user may read. */
export async function continuousQueries(
  database: string,
  includeRuns: boolean,
  signal: AbortSignal,
): Promise<ContinuousQuery[]> {
  const [[definitions = [], backfillSeries = []], status] = await Promise.all([
    query('SHOW CONTINUOUS QUERIES; SHOW BACKFILLS', { database }, signal),
    includeRuns
      ? json<{ continuous_queries: (Runs & QueryName)[] }>('api/v1/continuous_queries', { signal })
      : undefined,
  ])
  const backfills = byQuery(records<Backfill>(backfillSeries))
  const runs = byQuery(status?.continuous_queries ?? [])
  return records<{ query: string }>(definitions).map(({ query: text, ...name }) => ({
    ...name,
    text,
    backfill: backfills.get(queryKey(name)),
    runs: runs.get(queryKey(name)),
  }))
}
