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
  script: (bucket) => `import "experimental"
import "influxdata/influxdb/monitor"

option task = {name: "Threshold alert", every: 1m, offset: 10s}

// Each run writes the level of each series to the measurement "statuses".
// To tell somebody, add monitor.notify; see docs/alerts.md.
option monitor.write = (tables=<-) => tables |> experimental.to(bucket: ${fluxString(bucket)})

// Put in your measurement, field and thresholds.
from(bucket: ${fluxString(bucket)})
  |> range(start: -task.every)
  |> ${FILTER}
  |> max()
  |> toFloat()
  |> rename(columns: {_field: "checked_field", _value: "value"})
  |> monitor.check(
    data: {_check_id: task.name, _check_name: task.name, _type: "threshold", tags: {}},
    crit: (r) => r.value > 90.0,
    warn: (r) => r.value > 75.0,
    messageFn: (r) => "\${r.checked_field} is \${r.value}",
  )
`,
}

export const TEMPLATES = [DOWNSAMPLING, THRESHOLD] as const
