/** Write and query rates, from the counters of successive scrapes. */

/** Clients such as Telegraf write every ten seconds, so the rate between two scrapes would jump. */
const WINDOW_SECONDS = 60
/** How far the node's uptime may drift from the browser's clock through rounding and slow responses. */
const UPTIME_TOLERANCE_SECONDS = 3

export interface CounterSample {
  /** The browser's monotonic clock. */
  seconds: number
  uptimeSeconds: number
  points: number
  queries: number
}

export interface Rates {
  pointsPerSecond: number
  queriesPerSecond: number
  windowSeconds: number
}

/** False after a restart, even if the counters have caught up, and if a load balancer has picked another node. */
function isSameProcess(earlier: CounterSample, later: CounterSample): boolean {
  const drift = later.uptimeSeconds - earlier.uptimeSeconds - (later.seconds - earlier.seconds)
  const hasDecreased = (['uptimeSeconds', 'points', 'queries'] as const).some((key) => later[key] < earlier[key])
  return !hasDecreased && Math.abs(drift) <= UPTIME_TOLERANCE_SECONDS
}

/** Returns the samples that are recent and comparable with the new one, followed by it. */
export function addSample(samples: CounterSample[], sample: CounterSample): CounterSample[] {
  const previous = samples.at(-1)
  if (!previous || !isSameProcess(previous, sample)) return [sample]
  return [...samples.filter(({ seconds }) => sample.seconds - seconds <= WINDOW_SECONDS), sample]
}

/** Undefined until the samples span a second. */
export function averageRates(samples: CounterSample[]): Rates | undefined {
  const [first, last] = [samples[0], samples.at(-1)]
  if (!first || !last || last.seconds - first.seconds < 1) return undefined
  const windowSeconds = last.seconds - first.seconds
  return {
    pointsPerSecond: (last.points - first.points) / windowSeconds,
    queriesPerSecond: (last.queries - first.queries) / windowSeconds,
    windowSeconds,
  }
}

/** A small rate keeps its digits, so that only no activity shows as 0. */
export const formatRate = (rate: number): string =>
  rate.toLocaleString('en', rate < 10 ? { maximumSignificantDigits: 2 } : { maximumFractionDigits: 0 })
