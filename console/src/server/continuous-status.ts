/** What the Continuous queries page says about runs and backfills. */
import { count, counted, distance, duration, moment } from '../format'
import { isSignificant, tokens, unquote } from '../influxql/tokens'
import { type Status, UNKNOWN } from '../status'
import type { Backfill, ContinuousQuery, Outdated, Runs } from './continuous'

/** A run starts up to `continuous_queries.run_interval` after it is due, and may then wait for other queries. */
export const OVERDUE_MS = 120_000

const timeRange = (from: string, to: string): string => `${moment(Date.parse(from))} to ${moment(Date.parse(to))}`

/** A cell explains only so many ranges. */
const MAX_OUTDATED_SHOWN = 3

export function outdatedNotes(outdated: Outdated[] = []): string[] {
  const notes = outdated.slice(0, MAX_OUTDATED_SHOWN).map(({ from, to, measurement, message }) => {
    const subject = measurement ? `The results for ${measurement}` : 'The results'
    const times = from === to ? `of ${moment(Date.parse(from))}` : `from ${timeRange(from, to)}`
    return `${subject} ${times} may be outdated. ${message}`
  })
  const others = outdated.length - notes.length
  return others > 0 ? [...notes, `The same may be true of ${counted(others, 'later range')}.`] : notes
}

export function stateStatus(runs: Runs | undefined, now: number): Status {
  if (!runs) return UNKNOWN
  const { state, failures, last_error: error, left_out: skipped, next_run: nextRun, warning } = runs
  if (state === 'idle') return { text: 'never runs', tone: 'doubtful', details: [error] }
  const skipNote = skipped && `Missed runs were skipped from ${timeRange(skipped.from, skipped.to)}.`
  const outdated = outdatedNotes(runs.outdated)
  const notes = [skipNote, warning, ...outdated]
  // A query that is being retried is reported as running.
  if (failures || error) return { text: 'failing', tone: 'bad', details: [error, ...notes] }
  if (state === 'waiting' && nextRun && now - Date.parse(nextRun) > OVERDUE_MS) {
    return { text: 'overdue', tone: 'doubtful', details: notes }
  }
  if (outdated.length) return { text: 'outdated results', tone: 'doubtful', details: notes }

  const tone = skipped || warning ? 'doubtful' : undefined
  return { text: state === 'waiting' ? 'scheduled' : state, tone, details: notes }
}

export function lastRunStatus(runs: Runs | undefined, now: number): Status {
  if (!runs) return UNKNOWN
  const {
    created,
    last_run: time,
    last_error: error,
    points_written: points,
    duration_seconds: seconds,
    failures,
  } = runs
  // The time and the figures may belong to an earlier run that succeeded.
  if (failures) return { text: 'failed', tone: 'bad', details: [failures > 1 && `${count(failures)} times in a row`] }
  if (error) return { text: 'incomplete', tone: 'bad' }
  if (!time) return { text: 'not yet', tone: 'faint' }

  // A new query at once makes the run that was due before its creation, which writes points with `RESAMPLE … FOR`.
  // A restart forgets whether it did.
  const isFirstRun = created && Date.parse(time) < Date.parse(created)
  if (isFirstRun && !points) return { text: 'none due since its creation', tone: 'faint' }

  const result =
    points !== undefined && seconds !== undefined && `${counted(points, 'point')} in ${duration(seconds * 1000)}`
  return { text: distance(Date.parse(isFirstRun ? created : time), now), details: [result] }
}

export function nextRunStatus(runs: Runs | undefined, now: number): Status {
  if (!runs) return UNKNOWN
  if (!runs.next_run) return { text: 'never', tone: 'faint' }
  const time = Date.parse(runs.next_run)
  if (time > now) return { text: distance(time, now) }
  return { text: `due ${distance(time, now)}` }
}

export const isBackfilling = ({ backfill }: ContinuousQuery): boolean =>
  backfill?.state === 'waiting' || backfill?.state === 'running'

/** The percentage says how much of the time range was processed, not written, so it is never shown as an outcome. */
export function backfillStatus(backfill: Backfill | undefined): Status {
  if (!backfill) return { text: 'none', tone: 'faint' }
  const { state, from, to, percent, points_written: points, error } = backfill
  const range = from && to && from !== to && timeRange(from, to)
  const written = `${counted(points, 'point')} written`
  switch (state) {
    case 'waiting':
      return { text: state, tone: error ? 'doubtful' : undefined, details: [error] }
    case 'running':
      return { text: `running, ${percent} %`, tone: error ? 'doubtful' : undefined, details: [error, range] }
    case 'finished':
      return points > 0
        ? { text: state, tone: 'good', details: [written, range] }
        : { text: 'no points written', tone: 'doubtful', details: ['The query produced no results.', range] }
    case 'incomplete':
      return { text: state, tone: 'bad', details: [error, points > 0 && `at least ${written}`] }
    default:
      return {
        text: `${state} at ${percent} %`,
        tone: state === 'cancelled' ? 'doubtful' : 'bad',
        details: [error, points > 0 && written],
      }
  }
}

/** The text of a query without its name and database, which have their own columns. */
export function definition({ text }: ContinuousQuery): string {
  const name = String.raw`(?:"(?:[^"\\]|\\.)*"|\w+)`
  const body = text.replace(new RegExp(`^CREATE CONTINUOUS QUERY ${name} ON ${name} `), '')
  return body.replace(/^BEGIN (.*) END$/s, '$1')
}

/** The database that a query writes to. The node stores the target with its database and retention policy. */
export function targetDatabase({ database, text }: ContinuousQuery): string {
  const words = tokens(text).filter(isSignificant)
  const name = words.find((_, index) => words[index - 1]?.text === 'INTO')
  return name ? unquote(name) : database
}
