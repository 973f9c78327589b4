import type { JSX } from 'preact'
import { clientUrl } from '../server/request'
import { Command } from './command'

/** What a client of InfluxDB 2.x asks for. */
export interface ClientSettings {
  token: string
  organization: string
  /** The buckets that the token may use. */
  buckets: string[]
}

const LOOPBACK = /^(localhost|127\.[\d.]+|\[::1\])$/

function Setting({ name, values, hint }: { name: string; values: string[]; hint?: string }): JSX.Element {
  return (
    <div>
      <dt>{name}</dt>
      <dd>
        {values.map((value) => (
          <Command key={value} text={value} />
        ))}
        {hint && <small>{hint}</small>}
      </dd>
    </div>
  )
}

/** A new token, with everything else that its client needs. */
export function NewTokenSettings({ token, organization, buckets }: ClientSettings): JSX.Element {
  const urlHint = LOOPBACK.test(location.hostname)
    ? 'A client on another machine or in a container needs the address at which it reaches this node.'
    : undefined
  const bucketHint = buckets.length ? undefined : 'There is no bucket yet. Create one on the Overview page.'
  return (
    <dl class="client-settings">
      <Setting name="Token" values={[token]} />
      <Setting name="URL" values={[clientUrl()]} hint={urlHint} />
      <Setting name="Organization" values={[organization]} />
      <Setting name={buckets.length > 1 ? 'Buckets' : 'Bucket'} values={buckets} hint={bucketHint} />
    </dl>
  )
}
