import { bytes, count, counted, distance, duration, moment } from '../format'
import { useLoaded } from '../loaded'
import { Rows } from '../parts/list'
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
  const { value: status, error } = useLoaded('iceberg', load, REFRESH_MS)
  return (
    <Page title="Iceberg">
      <Problem error={error} />
      {status?.enabled === false && (
        <p class="empty">
          Set <code>iceberg.location</code>, and the node keeps Iceberg tables there for Trino, Spark, ClickHouse and
          other engines.
        </p>
      )}
      {status?.enabled && (
        <>
          <Lag {...status} />
          <p>
            <Exporter {...status} />
            {status.running_since && ` An export started ${distance(Date.parse(status.running_since))}.`}
          </p>
          {status.last_run && <LastRun run={status.last_run} />}
        </>
      )}
    </Page>
  )
}

function Lag({ lag_seconds: lag, interval_seconds: interval }: ExportStatus) {
  if (lag === null) return <p class="lead">This node knows of no complete export yet.</p>
  const isLate = interval > 0 && lag > LAG_INTERVALS_MAX * interval + LAG_MARGIN_SECONDS
  return (
    <p class="lead">
      The tables are <strong class={isLate ? 'bad' : ''}>{duration(lag * 1000)}</strong> behind.
    </p>
  )
}

function Exporter({ location, interval_seconds: interval, node_id: self, exporter_node_id: exporter }: ExportStatus) {
  if (exporter === null) return <span class="bad">No node exports, because the cluster has no leader.</span>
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
          { name: 'Result', cell: ({ failures }) => (failures.length ? <span class="bad">failed</span> : 'complete') },
          { name: 'Took', kind: 'number', cell: ({ duration_seconds: seconds }) => duration(seconds * 1000) },
          { name: 'Tables', kind: 'number', cell: ({ tables }) => count(tables) },
          { name: 'Changed', kind: 'number', cell: ({ changed_tables: changed }) => count(changed) },
          { name: 'Files written', kind: 'number', cell: ({ files }) => count(files) },
          { name: 'Size', kind: 'number', cell: ({ bytes: size }) => bytes(size) },
        ]}
      />
      <Messages title="Failures" messages={run.failures} />
      {unlisted > 0 && <p class="note below">The process log has {counted(unlisted, 'more failure')}.</p>}
      <Messages title="Warnings" messages={run.warnings} />
    </>
  )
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
