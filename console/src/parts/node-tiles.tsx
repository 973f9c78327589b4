import type { ComponentChildren, JSX } from 'preact'
import { useRef } from 'preact/hooks'
import { addSample, averageRates, type CounterSample, formatRate, type Rates } from '../admin/rates'
import { useCurrent } from '../current'
import { duration } from '../format'
import type { Loaded } from '../loaded'
import { link } from '../route'
import { useAccess } from '../server/access'
import { overallStatus } from '../server/alert-status'
import { loadAlerts } from '../server/alerts'
import { loadCounters, loadHealth, loadLeader, loadUptimeMs, loadVersion } from '../server/overview'
import { type Status, UNKNOWN } from '../status'
import { StatusCell } from './status'

const RATE_INTERVAL_MS = 2000
const STATUS_INTERVAL_MS = 5000
/** Reading the state of alerts is a query, which should hardly show in the query rate. */
const ALERT_INTERVAL_MS = 15_000

interface TileProps<T> {
  name: ComponentChildren
  className?: string
  loaded: Loaded<T>
  describe(value: T): Status
}

function Tile<T>({ name, className, loaded: { value, error }, describe }: TileProps<T>): JSX.Element {
  const missing: Status = error ? { ...UNKNOWN, details: [error.message] } : { text: '…', tone: 'faint' }
  return (
    <div class={className}>
      <dt>{name}</dt>
      <dd>
        <StatusCell status={value === undefined ? missing : describe(value)} />
      </dd>
    </div>
  )
}

function describeRate(samples: CounterSample[], key: keyof Rates, unit: string): Status {
  const rates = averageRates(samples)
  if (!rates) return { text: 'measuring…', tone: 'faint' }
  const details = [`on this node, over the last ${Math.round(rates.windowSeconds)} s`]
  return { text: `${formatRate(rates[key])} ${unit}`, details }
}

function RateTiles(): JSX.Element {
  const history = useRef<CounterSample[]>([])
  const scrape = async (signal: AbortSignal): Promise<CounterSample[]> => {
    const sample = await loadCounters(signal)
    history.current = addSample(history.current, sample)
    return history.current
  }
  const loaded = useCurrent('rates', scrape, RATE_INTERVAL_MS)
  return (
    <>
      <Tile name="Write rate" loaded={loaded} describe={(all) => describeRate(all, 'pointsPerSecond', 'points/s')} />
      <Tile name="Query rate" loaded={loaded} describe={(all) => describeRate(all, 'queriesPerSecond', 'queries/s')} />
    </>
  )
}

function AlertsTile(): JSX.Element {
  const loaded = useCurrent('alerts', loadAlerts, ALERT_INTERVAL_MS)
  const name = <a href={link('alerts')}>Alerts</a>
  return <Tile name={name} className="alerts-tile" loaded={loaded} describe={(all) => overallStatus(all, Date.now())} />
}

/** `/health` covers only this node, which can store writes without a leader. */
function describeHealth(health: Status, leader: Status | undefined): Status {
  if (health.tone === 'bad' || leader?.tone !== 'bad') return health
  const warnings = health.tone === 'good' ? [] : (health.details ?? [])
  return { text: 'degraded', tone: 'bad', details: [leader.details?.[0], ...warnings] }
}

/** The state of the node. Each value is loaded separately, so that one failure does not hide the others. */
export function NodeTiles(): JSX.Element {
  const { isAdmin, tasks } = useAccess()
  const health = useCurrent('health', loadHealth, STATUS_INTERVAL_MS)
  const leader = useCurrent(
    `leader ${isAdmin}`,
    async (signal) => (isAdmin ? loadLeader(signal) : undefined),
    STATUS_INTERVAL_MS,
  )
  const version = useCurrent('version', loadVersion, STATUS_INTERVAL_MS)
  const uptime = useCurrent('uptime', loadUptimeMs, STATUS_INTERVAL_MS)
  return (
    <dl class="tiles">
      <Tile name="Health" loaded={health} describe={(status) => describeHealth(status, leader.value)} />
      <RateTiles />
      <Tile name="Version" loaded={version} describe={(status) => status} />
      <Tile name="Uptime" loaded={uptime} describe={(ms) => ({ text: duration(Math.max(ms, 1000)) })} />
      {isAdmin && <Tile name="Leader" loaded={leader} describe={(status) => status ?? UNKNOWN} />}
      {tasks.read && <AlertsTile />}
    </dl>
  )
}
