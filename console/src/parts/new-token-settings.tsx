import type { JSX } from 'preact'
import { clientUrl, isOnSameMachine } from '../server/request'
import { Command } from './command'

/** What a client of InfluxDB 2.x asks for. */
export interface ClientSettings {
  token: string
  organization: string
  /** The buckets that the token may use. */
  buckets: string[]
}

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
  const urlHint = isOnSameMachine()
    ? 'A client on another machine or in a container needs the address at which it reaches this node.'
    : undefined
  const bucketHint = buckets.length
    ? 'Clients of InfluxDB 2.x call a database a bucket.'
    : 'Create a database on the Overview page, and enter its name.'
  return (
    <dl class="client-settings">
      <Setting name="Token" values={[token]} />
      <Setting name="URL" values={[clientUrl()]} hint={urlHint} />
      <Setting name="Organization" values={[organization]} />
      <Setting name={buckets.length > 1 ? 'Buckets' : 'Bucket'} values={buckets} hint={bucketHint} />
    </dl>
  )
}
