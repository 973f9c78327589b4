/** What the Storage page says about a retention policy. Its `rows`, `bytes` and `files` count only flushed data. */
import { bytes, count, distance, duration, moment } from '../format'
import type { Status } from '../status'
import type { Expiry, PolicyUsage } from './storage'

export type PolicyRow = PolicyUsage & { expiry?: Expiry }

export function rowStatus({ rows, unflushed_rows: unflushed }: PolicyRow): Status {
  const detail = rows > 0 ? `${count(unflushed)} unflushed` : 'all unflushed'
  return { text: count(rows + unflushed), details: [unflushed > 0 && detail] }
}

export function sizeStatus({
  files,
  bytes: size,
  unflushed_rows: unflushed,
  unflushed_bytes: memory,
}: PolicyRow): Status {
  const details = [unflushed > 0 && `${bytes(memory)} in memory`]
  if (files > 0) return { text: bytes(size), details }
  return { text: unflushed > 0 ? 'not flushed yet' : 'empty', tone: 'faint', details }
}

export function fileStatus({ files, debt_files: uncompacted, deleted_bytes: deleted }: PolicyRow): Status {
  return {
    text: count(files),
    details: [
      uncompacted > 0 && `${count(uncompacted)} awaiting compaction`,
      deleted > 0 && `${bytes(deleted)} with deleted points`,
    ],
  }
}

export function expiryStatus(row: PolicyRow, now: number): Status {
  const { expiry, expired_bytes: expired, expiring_bytes: expiring } = row
  const awaitingRemoval = expired > 0 && `${bytes(expired)} expired, not removed yet`
  if (expiring > 0) return { text: `${bytes(expiring)} within a day`, details: [awaitingRemoval] }
  if (expiry) {
    const text = expiry.at > now ? distance(expiry.at, now) : 'now'
    return { text, details: [`all points before ${moment(expiry.before)}`, awaitingRemoval] }
  }
  if (awaitingRemoval) return { text: 'now', details: [awaitingRemoval] }
  return { text: row.rows + row.unflushed_rows > 0 ? 'never' : 'no points', tone: 'faint' }
}

export const policyStatus = ({ policy, expiry }: PolicyRow): Status => ({
  text: policy,
  details: [expiry && `duration: ${duration(expiry.at - expiry.before)}`],
})
