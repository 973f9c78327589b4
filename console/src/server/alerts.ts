/** The tasks that are alerts, and the state that their runs have stored. */
import { type AlertCall, readAlertCall, splitBucket } from '../alerts/script'
import { literal } from '../influxql/quote'
import { type Cell, query, type Series, type Target } from './query'
import { hasStatus } from './request'
import { type TaskWithScript, tasksWithScripts } from './tasks'

/** The page reads at most so many series of an alert. The snapshot counts all of them. */
const OPEN_MAX = 100
const ENDED_MAX = 20

/** What the latest run of an alert has stored. */
export interface Snapshot {
  /** The run's `now()`, in RFC 3339. */
  time: string
  /** How many series the alert watches. */
  series: number
  firing: number
  /** How many series have begun or ended without a receiver having accepted that. */
  undelivered: number
  /** The number that the points of this snapshot share. Absent in older points. */
  sequence?: number | bigint
}

export interface Alert extends AlertCall {
  task: TaskWithScript
  /** It is missing if no run has stored one, or if it cannot be read. */
  snapshot?: Snapshot
  /** Those that fire or are undelivered, and then those that ended in the hour before the snapshot. */
  series?: SeriesState[]
  /** Why the state cannot be read. */
  stateError?: string
}

export interface SeriesState {
  subject: string
  state: string
  isDelivered: boolean
  value: string
  /** When it began to fire, in milliseconds since 1970. */
  since: number
  /** When the state was stored. For a delivered end, that is when it was delivered. */
  storedAt: number
}

const SNAPSHOTS =
  'SELECT last(firing), undelivered, "series", sequence FROM alert_run WHERE time <= now() GROUP BY task'

function toSnapshot({ values = [] }: Series): Snapshot {
  const [time, firing, undelivered, series, sequence] = values[0] ?? []
  return {
    time: String(time),
    firing: Number(firing),
    undelivered: Number(undelivered),
    series: Number(series),
    // It goes into a statement, and whoever may write to the bucket could have stored a text.
    sequence: typeof sequence === 'number' || typeof sequence === 'bigint' ? sequence : undefined,
  }
}

/** Adds to the alerts of one bucket what it has about them. */
type StateReader = (alerts: Alert[], bucket: Target, signal: AbortSignal) => Promise<Alert[]>

const withSnapshots: StateReader = async (alerts, bucket, signal) => {
  const [found = []] = await query(SNAPSHOTS, bucket, signal)
  const snapshots = new Map(found.map((series) => [series.tags?.task, toSnapshot(series)]))
  return alerts.map((alert) => ({ ...alert, snapshot: snapshots.get(alert.task.id) }))
}

function seriesStatements({ task, snapshot }: Alert): string[] {
  if (!snapshot) return []

  const { firing, undelivered, sequence } = snapshot
  const select = `SELECT subject, state, delivered, since, value FROM alert WHERE task = ${literal(task.id)}`
  const time = literal(snapshot.time)
  // A clock that was fast may have left points of another snapshot at the same time.
  const inSnapshot = sequence === undefined ? `time = ${time}` : `time = ${time} AND sequence = ${sequence}`
  const lastHour = `time > ${time} - 1h AND time <= ${time}`
  const statements = [
    firing > 0 && `${select} AND ${inSnapshot} AND state = 'firing' LIMIT ${OPEN_MAX}`,
    undelivered > 0 && `${select} AND ${inSnapshot} AND state != 'firing' AND delivered = false LIMIT ${OPEN_MAX}`,
    // A series that is left out above may have ended earlier, and must not be shown as ended.
    Math.max(firing, undelivered) <= OPEN_MAX &&
      `${select} AND ${lastHour} AND state != 'firing' AND delivered = true ORDER BY time DESC LIMIT ${ENDED_MAX}`,
  ]
  return statements.filter((statement) => statement !== false)
}

const toSeriesState = ([time, subject, state, delivered, since, value]: Cell[]): SeriesState => ({
  subject: String(subject),
  state: String(state),
  isDelivered: delivered === true,
  value: String(value ?? ''),
  since: Number(since) / 1e6,
  storedAt: Date.parse(String(time)),
})

/** The first row of a series is its newest. */
function newestStates(results: Series[][]): SeriesState[] {
  const all = results.flatMap(([found]) => found?.values ?? []).map(toSeriesState)
  return all.filter(({ subject }, index) => all.findIndex((other) => other.subject === subject) === index)
}

const withSeries: StateReader = async (unread, bucket, signal) => {
  const alerts = await withSnapshots(unread, bucket, signal)
  const text = alerts.flatMap(seriesStatements).join(';')
  const results = text ? await query(text, bucket, signal) : []
  return alerts.map((alert) => ({ ...alert, series: newestStates(results.splice(0, seriesStatements(alert).length)) }))
}

/** An error that concerns one bucket must not hide the alerts of the others. */
async function readBucket(
  bucket: string | undefined,
  alerts: Alert[],
  read: StateReader,
  signal: AbortSignal,
): Promise<Alert[]> {
  const unknown = (stateError: string): Alert[] => alerts.map((alert) => ({ ...alert, stateError }))
  if (bucket === undefined) return unknown('the script computes its bucket')

  try {
    return await read(alerts, splitBucket(bucket), signal)
  } catch (error) {
    if (signal.aborted || hasStatus(error, 401)) throw error
    return unknown((error as Error).message)
  }
}

async function loadWith(read: StateReader, signal: AbortSignal): Promise<Alert[]> {
  const byBucket = new Map<string | undefined, Alert[]>()
  for (const task of await tasksWithScripts(signal)) {
    const call = readAlertCall(task.flux)
    if (call) byBucket.set(call.stateBucket, [...(byBucket.get(call.stateBucket) ?? []), { ...call, task }])
  }

  const groups = await Promise.all([...byBucket].map(([bucket, alerts]) => readBucket(bucket, alerts, read, signal)))
  return groups.flat().sort((a, b) => a.task.name.localeCompare(b.task.name))
}

/** All alerts that the user may see, by name. */
export const loadAlerts = (signal: AbortSignal): Promise<Alert[]> => loadWith(withSnapshots, signal)

export const loadAlertsWithSeries = (signal: AbortSignal): Promise<Alert[]> => loadWith(withSeries, signal)
