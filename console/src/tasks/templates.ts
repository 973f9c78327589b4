/** The scripts with which a new task begins. Each runs as it is, once it names a measurement and a field that exist. */
import { fluxString } from '../flux/syntax'

export interface Template {
  /** Its name in the page's address. */
  id: string
  label: string
  script(bucket: string): string
}

const FILTER = 'filter(fn: (r) => r._measurement == "measurement" and r._field == "field")'

const DOWNSAMPLING: Template = {
  id: 'downsampling',
  label: 'Downsampling',
  script: (bucket) => `import "date"

option task = {name: "Hourly means", every: 1h, offset: 5m}

// Put in your measurement and field.
from(bucket: ${fluxString(bucket)})
  |> range(start: date.truncate(t: -task.every, unit: task.every)) // from a full hour, also for "Run now"
  |> ${FILTER}
  |> aggregateWindow(every: task.every, fn: mean, timeSrc: "_start", createEmpty: false)
  |> map(fn: (r) => ({r with _measurement: r._measurement + "_hourly"}))
  |> to(bucket: ${fluxString(bucket)})
`,
}

const THRESHOLD: Template = {
  id: 'threshold',
  label: 'Threshold alert',
  script: (bucket) => `import "date"
import "influxdata/influxdb/secrets"
import "slack"

option task = {name: "Threshold alert", every: 1m, offset: 10s}

// Below the editor, store the URL of your Slack webhook as the secret "webhook".
tell = slack.endpoint(url: secrets.get(key: "webhook"))

// Put in your measurement, field and threshold.
// A series gets one message when it rises above the threshold, and one when it is back.
from(bucket: ${fluxString(bucket)})
  |> range(start: date.scale(d: task.every, n: -60)) // far enough to find the value before a gap
  |> ${FILTER}
  |> aggregateWindow(every: task.every, fn: max, createEmpty: false)
  |> stateCount(fn: (r) => r._value > 90.0, column: "high")
  |> duplicate(column: "high", as: "change")
  |> difference(columns: ["change"], keepFirst: true)
  |> filter(fn: (r) => r._time > date.sub(from: now(), d: task.every) and (r.high == 1 or r.change < 0))
  |> tell(
    mapFn: (r) => ({
      channel: "",
      text: "\${if exists r.host then r.host else r._measurement}: \${r._field} is \${r._value}",
      color: if r.high == 1 then "danger" else "good",
    }),
  )()
`,
}

export const TEMPLATES = [DOWNSAMPLING, THRESHOLD] as const
