/** The script with which a new task begins. */
import { fluxString } from '../flux/syntax'

export const downsamplingScript = (bucket: string): string => `import "date"

option task = {name: "Hourly means", every: 1h, offset: 5m}

// Put in your measurement and field.
from(bucket: ${fluxString(bucket)})
  |> range(start: date.truncate(t: -task.every, unit: task.every)) // from a full hour, also for "Run now"
  |> filter(fn: (r) => r._measurement == "measurement" and r._field == "field")
  |> aggregateWindow(every: task.every, fn: mean, timeSrc: "_start", createEmpty: false)
  |> map(fn: (r) => ({r with _measurement: r._measurement + "_hourly"}))
  |> to(bucket: ${fluxString(bucket)})
`
