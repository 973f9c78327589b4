import { useCurrent } from '../current'
import { bytes, count, counted, duration, moment } from '../format'
import { Loading, Rows } from '../parts/list'
import { Page } from '../parts/page'
import { Problem } from '../parts/problem'
import { json } from '../server/request'

const REFRESH_MS = 3000
/** Tables that lag by more than this many intervals, plus the margin, are out of date. The alert uses the same rule. */
const LAG_INTERVALS_MAX = 3
const LAG_MARGIN_SECONDS = 600

interface ExportRun {
  started: string
  duration_seconds: number
  tables: number
  changed_tables: number
  failed_tables: number
  files: number
  bytes: number
  failures: string[]
  warnings: string[]
}

interface ExportStatus {
  enabled: true
  location: string
  interval_seconds: number
  node_id: number
  exporter_node_id: number | null
  running_since: string | null
  lag_seconds: number | null
  last_run: ExportRun | null
}

export function Iceberg() {
  const load = (signal: AbortSignal) => json<ExportStatus | { enabled: false }>('api/v1/iceberg', { signal })
  const { value: status, error, isLoading } = useCurrent('iceberg', load, REFRESH_MS)
  return (
    <Page title="Iceberg">
      <Problem error={error} />
      {isLoading && <Loading />}
      {status?.enabled === false && (
        <p class="empty">
          The Iceberg export is off. Set <code>iceberg.location</code> to export the data as Iceberg tables for Trino,
          Spark, ClickHouse and other engines.
        </p>
      )}
      {status?.enabled && (
        <>
          <Lag {...status} />
          <p>
            <Exporter {...status} />
            {status.running_since && ` An export has been running since ${moment(Date.parse(status.running_since))}.`}
          </p>
          {status.last_run && <LastRun run={status.last_run} />}
        </>
      )}
    </Page>
  )
}

function Lag({ lag_seconds: lag, interval_seconds: interval }: ExportStatus) {
  if (lag === null) return <p class="lead">No successful export has been recorded yet.</p>
  const isLate = interval > 0 && lag > LAG_INTERVALS_MAX * interval + LAG_MARGIN_SECONDS
  return (
    <p class="lead">
      The last successful export started <strong class={isLate ? 'bad' : ''}>{duration(lag * 1000)}</strong> ago.
      {isLate && ' The tables are out of date.'}
    </p>
  )
}

function Exporter({ location, interval_seconds: interval, node_id: self, exporter_node_id: exporter }: ExportStatus) {
  if (exporter === null)
    return <span class="bad">Only the cluster's leader exports, and this node knows of no leader.</span>
  return (
    <>
      {exporter === self ? `This node (${self})` : `Node ${exporter}`} exports to <code>{location}</code>{' '}
      {interval > 0 ? `every ${duration(interval * 1000)}` : 'on request'}.
      {exporter !== self && ' Its console shows the last export and any failures.'}
    </>
  )
}

function LastRun({ run }: { run: ExportRun }) {
  const unlisted = run.failed_tables - run.failures.length
  return (
    <>
      <h2>Last export of this node</h2>
      <Rows
        label="Last export"
        items={[run]}
        id={({ started }) => started}
        columns={[
          { name: 'Started', cell: ({ started }) => moment(Date.parse(started)) },
          { name: 'Result', cell: (run) => <Outcome {...run} /> },
          { name: 'Duration', kind: 'number', cell: ({ duration_seconds: seconds }) => duration(seconds * 1000) },
          { name: 'Tables', kind: 'number', cell: ({ tables }) => count(tables) },
          { name: 'Tables changed', kind: 'number', cell: ({ changed_tables: changed }) => count(changed) },
          { name: 'Files written', kind: 'number', cell: ({ files }) => count(files) },
          { name: 'Bytes written', kind: 'number', cell: ({ bytes: size }) => bytes(size) },
        ]}
      />
      <Messages title="Failures" messages={run.failures} />
      {unlisted > 0 && <p class="note below">The process log has {counted(unlisted, 'more failure')}.</p>}
      <Messages title="Warnings" messages={run.warnings} />
    </>
  )
}

function Outcome({ failures, warnings }: ExportRun) {
  if (failures.length) return <span class="bad">failed</span>
  return warnings.length ? <span class="doubtful">succeeded with warnings</span> : <span class="good">succeeded</span>
}

function Messages({ title, messages }: { title: string; messages: string[] }) {
  if (!messages.length) return null
  return (
    <>
      <h2>{title}</h2>
      <Rows
        label={title}
        items={[...new Set(messages)]}
        id={(message) => message}
        columns={[{ name: 'Message', kind: 'long', cell: (message) => message }]}
      />
    </>
  )
}
