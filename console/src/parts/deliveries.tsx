import type { JSX } from 'preact'
import { useCurrent } from '../current'
import { counted } from '../format'
import { metricSamples } from '../server/samples'

interface DeliveryCounts {
  delivered: number
  lost: number
  failedRequests: number
}

async function deliveryCounts(signal: AbortSignal): Promise<DeliveryCounts> {
  const samples = await metricSamples(signal)
  const counter = (name: string): number => {
    const [value] = samples(`hyperbytedb_subscription_${name}_total`)
    if (value === undefined) throw new Error('the node does not report them')
    return value
  }
  return { delivered: counter('points'), lost: counter('points_lost'), failedRequests: counter('failures') }
}

/** Whether subscriptions deliver their points. The node counts this for all of them together. */
export function Deliveries({ every }: { every: number }): JSX.Element | null {
  const { value: counts, error } = useCurrent('deliveries', deliveryCounts, every)
  if (error) return <p class="lead doubtful">Delivery statistics are unavailable: {error.message}</p>
  if (!counts) return null
  const { delivered, lost, failedRequests } = counts
  return (
    <p class="lead">
      Since this node started: <strong>{counted(delivered, 'point')}</strong> delivered,{' '}
      <span class={lost ? 'bad' : ''}>{counted(lost, 'point')} lost</span>,{' '}
      <span class={failedRequests ? 'bad' : ''}>{counted(failedRequests, 'failed request')}</span>.
      {lost + failedRequests > 0 && ' The process log names the destinations and the causes.'}
    </p>
  )
}
