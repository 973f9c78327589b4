import type { JSX } from 'preact'
import { useCurrent } from '../current'
import { bytes, count, counted } from '../format'
import { type Column, List, Rows } from '../parts/list'
import { Page } from '../parts/page'
import { Share } from '../parts/share'
import { StatusCell } from '../parts/status'
import { link } from '../route'
import { expiries, type Free, free, type MeasurementUsage, usage } from '../server/storage'
import { expiryStatus, fileStatus, type PolicyRow, policyStatus, rowStatus, sizeStatus } from '../server/storage-status'

const LARGEST_MAX = 20
const REFRESH_MS = 30_000

type MeasurementRow = MeasurementUsage & { database: string; policy: string }

interface StorageReport {
  policies: PolicyRow[]
  /** Missing if the node's metrics are off. */
  disk?: Free
}

async function storageReport(signal: AbortSignal): Promise<StorageReport> {
  const [usages, nextExpiries, disk] = await Promise.all([
    usage(signal),
    expiries(signal),
    free(signal).catch(() => undefined),
  ])
  const policies = usages.map((row) => ({
    ...row,
    expiry: nextExpiries.find(({ database, policy }) => database === row.database && policy === row.policy),
  }))
  return { policies: policies.sort((a, b) => b.bytes - a.bytes || b.unflushed_rows - a.unflushed_rows), disk }
}

const total = (policies: PolicyRow[], key: 'bytes' | 'files' | 'unflushed_rows' | 'unflushed_bytes'): number =>
  policies.reduce((sum, policy) => sum + policy[key], 0)

export function Storage(): JSX.Element {
  const loaded = useCurrent('storage', storageReport, REFRESH_MS)
  const policies = loaded.value?.policies
  const reload = (
    <button type="button" onClick={loaded.again}>
      Reload
    </button>
  )
  return (
    <Page title="Storage" tools={reload}>
      {loaded.value && <Summary {...loaded.value} />}
      <List
        label="Retention policies"
        loaded={{ ...loaded, value: policies }}
        id={({ database, policy }): string => JSON.stringify([database, policy])}
        empty="No databases yet."
        columns={policyColumns(total(policies ?? [], 'bytes'))}
      />
      {!!policies?.length && (
        <p class="note below">
          Unflushed rows are in memory and in the write-ahead log until the next flush, and queries include them.
          Overwritten and deleted rows may count until they are compacted.
        </p>
      )}
      {policies && <LargestMeasurements policies={policies} />}
    </Page>
  )
}

function Summary({ policies, disk }: StorageReport): JSX.Element {
  const [files, unflushed] = [total(policies, 'files'), total(policies, 'unflushed_rows')]
  return (
    <p class="lead">
      {files > 0 && (
        <>
          <strong>{bytes(total(policies, 'bytes'))}</strong> in {counted(files, 'data file')}.{' '}
        </>
      )}
      {unflushed > 0 && (
        <>
          <strong>{counted(unflushed, 'unflushed row')}</strong> in {bytes(total(policies, 'unflushed_bytes'))} of
          memory.{' '}
        </>
      )}
      <DiskSpace disk={disk} />
    </p>
  )
}

function DiskSpace({ disk }: { disk: Free | undefined }): JSX.Element {
  if (!disk)
    return <span class="doubtful">Free disk space is unknown, because the node's metrics are unavailable.</span>
  const [available, limit] = [bytes(disk.bytes), bytes(disk.least)]
  if (disk.bytes < disk.least) {
    return (
      <span class="bad">
        Writes are rejected: the disk has {available} free, and the minimum is {limit}.
      </span>
    )
  }
  return (
    <>
      The disk has <span class={disk.bytes < 2 * disk.least ? 'bad' : ''}>{available} free</span>
      {disk.least > 0 && `; writes are rejected below ${limit}`}.
    </>
  )
}

function policyColumns(totalBytes: number): Column<PolicyRow>[] {
  const share: Column<PolicyRow> = {
    name: '',
    kind: 'bar',
    cell: ({ bytes: size }) => size > 0 && <Share part={size} of={totalBytes} />,
  }
  return [
    { name: 'Database', cell: ({ database }) => <a href={link('schema', { db: database })}>{database}</a> },
    { name: 'Retention policy', cell: (row) => <StatusCell status={policyStatus(row)} /> },
    { name: 'Rows', kind: 'number', cell: (row) => <StatusCell status={rowStatus(row)} /> },
    { name: 'Size', kind: 'number', cell: (row) => <StatusCell status={sizeStatus(row)} /> },
    ...(totalBytes > 0 ? [share] : []),
    { name: 'Data files', kind: 'number', cell: (row) => <StatusCell status={fileStatus(row)} /> },
    { name: 'Next expiry', cell: (row) => <StatusCell status={expiryStatus(row, Date.now())} /> },
  ]
}

function LargestMeasurements({ policies }: { policies: PolicyRow[] }): JSX.Element | null {
  const rows = policies.flatMap(({ database, policy, largest }) => largest.map((row) => ({ database, policy, ...row })))
  if (!rows.length) return null
  const totalBytes = total(policies, 'bytes')
  const columns: Column<MeasurementRow>[] = [
    {
      name: 'Measurement',
      kind: 'long',
      cell: ({ database: db, policy: rp, measurement }) => (
        <a href={link('query', { db, rp, measurement })}>{measurement}</a>
      ),
    },
    { name: 'Database', cell: ({ database }) => database },
    { name: 'Retention policy', cell: ({ policy }) => policy },
    { name: 'Flushed rows', kind: 'number', cell: ({ rows }) => count(rows) },
    { name: 'Size', kind: 'number', cell: ({ bytes: size }) => bytes(size) },
    { name: '', kind: 'bar', cell: ({ bytes: size }) => <Share part={size} of={totalBytes} /> },
  ]
  return (
    <>
      <h2>Largest measurements</h2>
      <Rows
        label="Largest measurements"
        items={rows.sort((a, b) => b.bytes - a.bytes).slice(0, LARGEST_MAX)}
        id={({ database, policy, measurement }): string => JSON.stringify([database, policy, measurement])}
        columns={columns}
      />
    </>
  )
}
