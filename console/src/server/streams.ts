/** The node's replication streams. */
import { json } from './request'

export interface Stream {
  id: string
  name: string
  remoteID: string
  remoteBucketID?: string
  RemoteBucketName: string
  remainingBytesToBeSynced: number
  lagSeconds: number
  latestResponseCode?: number
  latestErrorMessage?: string
  refusedPoints: number
  latestRefusal?: string
  expiredPoints: number
  remoteURL?: string
}

/** All streams, by name. */
export async function streams(signal: AbortSignal): Promise<Stream[]> {
  const [{ replications }, { remotes }] = await Promise.all([
    json<{ replications: Stream[] }>('api/v2/replications', { signal }),
    json<{ remotes: { id: string; remoteURL: string }[] }>('api/v2/remotes', { signal }),
  ])
  const urls = new Map(remotes.map(({ id, remoteURL }) => [id, remoteURL]))
  const all = replications.map((stream) => ({ ...stream, remoteURL: urls.get(stream.remoteID) }))
  return all.sort((a, b) => a.name.localeCompare(b.name))
}
