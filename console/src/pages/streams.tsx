import type { JSX } from 'preact'
import { useCurrent } from '../current'
import { type Column, List } from '../parts/list'
import { Page } from '../parts/page'
import { StatusCell } from '../parts/status'
import { lossStatus, streamStatus } from '../server/stream-status'
import { type Stream, streams } from '../server/streams'

const REFRESH_MS = 5000

const COLUMNS: Column<Stream>[] = [
  { name: 'Name', cell: ({ name }) => name },
  { name: 'Destination', kind: 'long', cell: ({ remoteURL }) => remoteURL },
  { name: 'Remote bucket', cell: (stream) => stream.RemoteBucketName || stream.remoteBucketID },
  { name: 'State', kind: 'long', cell: (stream) => <StatusCell status={streamStatus(stream)} /> },
  { name: 'Not delivered', kind: 'long', cell: (stream) => <StatusCell status={lossStatus(stream)} /> },
]

export function Streams(): JSX.Element {
  const loaded = useCurrent('streams', streams, REFRESH_MS)
  return (
    <Page title="Streams">
      <List
        label="Streams"
        loaded={loaded}
        id={({ id }): string => id}
        empty="No streams. A replication stream copies a database to another server; hyperbytedb influx replication create makes one."
        columns={COLUMNS}
      />
    </Page>
  )
}
