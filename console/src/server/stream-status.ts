/** What the page says about a replication stream. */
import { bytes, counted, duration } from '../format'
import type { Status } from '../status'
import type { Stream } from './streams'

/** A healthy stream stores its progress every ten seconds, which is what the other nodes of a cluster see. */
const USUAL_LAG_SECONDS = 30

export function streamStatus(stream: Stream): Status {
  const { remainingBytesToBeSynced: left, lagSeconds, latestErrorMessage: error } = stream
  const lag = left > 0 && `${duration(lagSeconds * 1000)} behind, about ${bytes(left)} left`
  if (error) return { text: 'not sending', tone: 'bad', details: [error, lag] }
  if (lagSeconds > USUAL_LAG_SECONDS) return { text: 'behind', tone: 'doubtful', details: [lag] }
  if (!stream.latestResponseCode) return { text: 'starting', tone: 'faint' }
  return { text: left > 0 ? 'sending' : 'up to date', tone: 'good', details: [lag] }
}

export function lossStatus({ refusedPoints, latestRefusal, expiredPoints }: Stream): Status {
  if (!refusedPoints && !expiredPoints) return { text: 'none', tone: 'faint' }
  return {
    text: counted(refusedPoints + expiredPoints, 'point'),
    tone: 'bad',
    details: [
      refusedPoints > 0 && `${refusedPoints} refused: ${latestRefusal}`,
      expiredPoints > 0 && `${expiredPoints} expired`,
    ],
  }
}
