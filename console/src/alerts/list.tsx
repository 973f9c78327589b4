import type { JSX } from 'preact'
import { useLayoutEffect, useMemo, useState } from 'preact/hooks'
import { useCurrent } from '../current'
import { useDraft } from '../drafts'
import { loadColumns } from '../explorer/lookup'
import { count, counted, distance, moment } from '../format'
import { useLast, useLoaded } from '../loaded'
import { type Column, Loading, Rows } from '../parts/list'
import { Page } from '../parts/page'
import { Problem } from '../parts/problem'
import { StatusCell } from '../parts/status'
import { link } from '../route'
import { useAccess } from '../server/access'
import { alertStatus, awaitsRun, byUrgency, deliveryStatus, seriesStatus } from '../server/alert-status'
import { type Alert, loadAlertsWithSeries, type SeriesState } from '../server/alerts'
import { AlertControls } from './controls'
import { summaryOf } from './definition'
import { readDefinition } from './script'
import { chartParameters, lastPointTime } from './series-chart'

const REFRESH_MS = 5000
/** After saving an alert, the user is waiting for its run. */
const WAITING_REFRESH_MS = 1000
/** The rows of an alert that are shown until the user asks for more. */
const FIRST_ROWS = 10

/** The key of a draft with an error that the form leaves for this page. */
export const NOTICE = 'alerts notice'

function Time({ time }: { time: number }): JSX.Element {
  return (
    <>
      {distance(time)}
      <small>{moment(time)}</small>
    </>
  )
}

/** The value of a silent series is the time of its last point, which is shown like any other time. */
function Value({ value }: { value: string }): JSX.Element {
  const time = lastPointTime(value)
  if (time === undefined) return <span>{value}</span>
  return (
    <>
      last point <Time time={time} />
    </>
  )
}

function State({ series }: { series: SeriesState }): JSX.Element {
  const hasEndTime = series.state !== 'firing' && series.isDelivered
  return <StatusCell status={{ ...seriesStatus(series), details: [hasEndTime && distance(series.storedAt)] }} />
}

/** Returns the address of a series' chart. It has none if the user may not read its points. */
function useChartLinks({ watched, series = [] }: Alert): (row: SeriesState) => string | undefined {
  const mayRead = useAccess().canRead(watched?.database ?? '')
  // A new series may have a new tag.
  const key = JSON.stringify([watched, mayRead, series.map(({ subject }) => subject)])
  const { value: columns } = useLast(
    useLoaded(key, async (signal) => (watched && mayRead ? loadColumns(watched, signal) : undefined)),
  )

  return (row) => {
    const parameters = watched && columns && chartParameters(watched, columns, row)
    return parameters && link('query', parameters)
  }
}

function Subject({ subject, chart }: { subject: string; chart?: string }): JSX.Element {
  return chart ? <a href={chart}>{subject}</a> : <span>{subject}</span>
}

function SeriesTable({ alert }: { alert: Alert }): JSX.Element {
  const [showsAll, setShowsAll] = useState(false)
  const { task, snapshot, series = [] } = alert
  const chartOf = useChartLinks(alert)
  const shown = showsAll ? series : series.slice(0, FIRST_ROWS)
  const unlisted = (snapshot?.firing ?? 0) - shown.filter(({ state }) => state === 'firing').length
  const columns: Column<SeriesState>[] = [
    { name: 'Series', kind: 'long', cell: (row) => <Subject subject={row.subject} chart={chartOf(row)} /> },
    { name: 'State', cell: (row) => <State series={row} /> },
    { name: 'Value', cell: ({ value }) => <Value value={value} /> },
    { name: 'Fired', cell: ({ since }) => <Time time={since} /> },
    { name: 'Message', cell: (row) => <StatusCell status={deliveryStatus(row, alert)} /> },
  ]
  return (
    <>
      <Rows label={`Series of ${task.name}`} items={shown} id={({ subject }): string => subject} columns={columns} />
      {(unlisted > 0 || shown.length < series.length) && (
        <p class="tools below">
          {unlisted > 0 && <span class="bad">and {count(unlisted)} more firing</span>}
          {shown.length < series.length && (
            <button type="button" onClick={(): void => setShowsAll(true)}>
              Show more
            </button>
          )}
        </p>
      )}
    </>
  )
}

function AlertCard({ alert, now, onChanged }: { alert: Alert; now: number; onChanged(): void }): JSX.Element {
  const { isAdmin } = useAccess()
  const [refusal, setRefusal] = useState<Error>()
  const { task, snapshot, series = [] } = alert
  const definition = useMemo(() => readDefinition(task.flux), [task.flux])
  const { text, tone, details = [] } = alertStatus(alert, now)
  const checked = snapshot && distance(Date.parse(snapshot.time), now)
  return (
    <section class="alert" data-tone={tone} aria-label={task.name}>
      <header>
        <h2>
          <a href={link(definition || !isAdmin ? 'alerts' : 'tasks', { id: task.id })}>{task.name}</a>
        </h2>
        <strong class={tone}>{text}</strong>
      </header>
      <div class="alert-summary">
        <p class="note">
          {definition ? summaryOf(definition) : 'custom script'}
          {snapshot && ` · ${counted(snapshot.series, 'series', 'series')}, as of ${checked}`}
        </p>
        <div class="tools">
          <AlertControls task={task} onChanged={onChanged} onRefusal={setRefusal} />
        </div>
      </div>
      <Problem error={refusal} />
      {details.map(
        (detail) =>
          detail && (
            <p key={detail} class={tone}>
              {detail}
            </p>
          ),
      )}
      {series.length > 0 && <SeriesTable alert={alert} />}
    </section>
  )
}

export function AlertList(): JSX.Element {
  const { tasks } = useAccess()
  const [isWaiting, setWaiting] = useState(false)
  const {
    value: alerts,
    error,
    again,
  } = useCurrent('alerts', loadAlertsWithSeries, isWaiting ? WAITING_REFRESH_MS : REFRESH_MS)
  useLayoutEffect(() => setWaiting(alerts?.some((alert) => awaitsRun(alert, Date.now())) ?? false), [alerts])

  const [notice, setNotice] = useDraft<Error | undefined>(NOTICE, undefined)
  const now = Date.now()
  const create = tasks.write && (
    <a class="button" href={link('alerts', { new: '1' })}>
      New alert…
    </a>
  )
  return (
    <Page title="Alerts" tools={create}>
      {notice && (
        <p class="verdict bad tools" role="alert">
          {notice.message}
          <button type="button" onClick={(): void => setNotice(undefined)}>
            Dismiss
          </button>
        </p>
      )}
      <Problem error={error} />
      {!alerts && !error && <Loading />}
      {alerts?.length === 0 && (
        <p class="empty">
          No alerts. An alert watches a field, lists the series that cross a threshold or fall silent, and can send a
          message.
        </p>
      )}
      {alerts &&
        byUrgency(alerts, now).map((alert) => (
          <AlertCard key={alert.task.id} alert={alert} now={now} onChanged={again} />
        ))}
    </Page>
  )
}
