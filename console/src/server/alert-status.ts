/** What the Alerts page and the Overview say about alerts. Only one that is known to work is ever `good`. */
import { sumDuration } from '../admin/durations'
import { count, counted } from '../format'
import { type Status, UNKNOWN } from '../status'
import type { Alert, SeriesState } from './alerts'
import { OVERDUE_MS } from './continuous-status'
import { isOverdue, runError, warningStatus, wasChangedSinceRun } from './task-status'

/** A run that was requested with a change normally ends within this time. */
const FIRST_RUN_MS = 15_000

const NO_SERIES =
  'No series matches with a recent point. If the sensor writes only when its value changes, choose a longer “Forget after”.'

export const awaitsRun = ({ task }: Alert, now: number): boolean =>
  (!task.lastRunAt || wasChangedSinceRun(task)) && Math.abs(now - Date.parse(task.updatedAt ?? '')) < FIRST_RUN_MS

/** Why the stored state may not be the present one. */
function checkingTrouble({ task, snapshot, stateError }: Alert, now: number): Status | undefined {
  if (task.status === 'inactive') return { text: 'paused', tone: 'doubtful' }
  if (task.lastRunStatus === 'failed') return { text: 'failing', tone: 'bad', details: [runError(task)] }
  if (isOverdue(task, now)) return { text: 'overdue', tone: 'doubtful' }
  if (stateError) return { ...UNKNOWN, details: [`Its state cannot be read: ${stateError}`] }
  if (!snapshot) return { ...UNKNOWN, details: ['No run has stored its state yet.'] }
  if (wasChangedSinceRun(task)) return { ...UNKNOWN, details: ['It has not run since it was changed.'] }
  if (task.lastRunStatus === 'canceled') return { ...UNKNOWN, details: ['Its last run was canceled.'] }

  // A member of a cluster may know of a run before it has the points of that run.
  const lag = Date.parse(task.latestCompleted ?? snapshot.time) - Date.parse(snapshot.time)
  // The requested run of a new alert is for one offset before the time at which its schedule begins.
  const usualLag = sumDuration(task.offset ?? '')
  return lag > usualLag + OVERDUE_MS
    ? { ...UNKNOWN, details: ['This node lacks the state of its latest runs.'] }
    : undefined
}

/** Why an alert that runs may tell nobody. */
function tellingTrouble({ task, snapshot }: Alert): Status | undefined {
  if (snapshot?.undelivered) return { text: 'not delivered', tone: 'bad', details: [task.lastUndeliveredError] }
  if (task.lastRunWarning) return warningStatus(task.lastRunWarning)
  if (snapshot?.series === 0) return { text: 'no series', tone: 'doubtful', details: [NO_SERIES] }
  return undefined
}

const troubleOf = (alert: Alert, now: number): Status | undefined =>
  checkingTrouble(alert, now) ?? tellingTrouble(alert)

const firingCount = ({ snapshot }: Alert): number => snapshot?.firing ?? 0

export function alertStatus(alert: Alert, now: number): Status {
  const unchecked = checkingTrouble(alert, now)
  if (unchecked) return unchecked

  const trouble = tellingTrouble(alert)
  if (!firingCount(alert)) return trouble ?? { text: 'OK', tone: 'good' }

  const firing = `${count(firingCount(alert))} firing`
  return { text: trouble ? `${firing}, ${trouble.text}` : firing, tone: 'bad', details: trouble?.details }
}

/** Those that fire or fail come first, and those that are fine last. */
export function byUrgency(alerts: Alert[], now: number): Alert[] {
  const rank = (alert: Alert): number => ['bad', 'doubtful', 'good'].indexOf(alertStatus(alert, now).tone ?? '')
  return [...alerts].sort((a, b) => rank(a) - rank(b))
}

/** All alerts in a few words. A paused one does not count as firing, but a failing one with firing series does. */
export function overallStatus(alerts: Alert[], now: number): Status {
  if (!alerts.length) return { text: 'none', tone: 'faint' }

  const firing = alerts.filter((alert) => alert.task.status === 'active' && firingCount(alert) > 0)
  const troubles = alerts.flatMap((alert) => troubleOf(alert, now)?.text ?? [])
  const troubleText = [...new Set(troubles)]
    .map((text) => `${text}: ${count(troubles.filter((other) => other === text).length)}`)
    .join(', ')
  const total = counted(alerts.length, 'alert')
  if (firing.length) {
    const series = firing.reduce((sum, alert) => sum + firingCount(alert), 0)
    const details = [`of ${total}, for ${counted(series, 'series', 'series')}`, troubleText]
    return { text: `${count(firing.length)} firing`, tone: 'bad', details }
  }
  if (!troubles.length) return { text: 'none firing', tone: 'good', details: [`of ${total}`] }

  const verdict = troubles.every((text) => text === UNKNOWN.text) ? 'unknown' : 'in trouble'
  return { text: `${count(troubles.length)} of ${total} ${verdict}`, tone: 'doubtful', details: [troubleText] }
}

export function seriesStatus({ state }: SeriesState): Status {
  if (state === 'firing') return { text: 'firing', tone: 'bad' }
  return state === 'gone' ? { text: 'gone', tone: 'doubtful' } : { text: 'ended' }
}

export function deliveryStatus({ isDelivered }: SeriesState, { hasReceiver }: Alert): Status {
  if (!isDelivered) return { text: 'not delivered', tone: 'bad' }
  return hasReceiver ? { text: 'delivered' } : { text: 'no receiver', tone: 'faint' }
}
