import "date"
import "experimental/record"
import "influxdata/influxdb/secrets"
import "slack"

option task = {name: "Threshold alert", every: 1m}

// Put in your measurement, field and threshold, and the tag that names a series in the messages.
// A series gets one message when its latest value is above the threshold, and one when it is back.
// A spike between two runs is not reported.
bucket = "home"
measurement = "air"
field = "temperature"
threshold = 30.0
tag = "room"

// Below the editor, store the URL of your Slack webhook as the secret "webhook".
tell = slack.endpoint(url: secrets.get(key: "webhook"))

// What has been sent is stored in the bucket "alerts", so the next run makes up for a late point or a refusal.
// Create that bucket first: hyperbytedb query 'CREATE DATABASE alerts'
// Give each copy of this task another name, or they may share their state.
// Do not retry an old run: it would send stale news that no later run corrects.
state = "${task.name}: ${bucket} ${measurement} ${field} above ${threshold}"

current = from(bucket: bucket)
  |> range(start: date.scale(d: task.every, n: -60))
  |> filter(fn: (r) => r._measurement == measurement and r._field == field)
  |> last()
  |> drop(columns: ["_start", "_stop"])
  |> map(fn: (r) => ({r with _time: now(), _measurement: "told", _field: state, _latest: r._value, _value: r._value > threshold}))

told = from(bucket: "alerts")
  |> range(start: -30d, stop: 1s) // includes what was sent at now()
  |> filter(fn: (r) => r._measurement == "told" and r._field == state)
  |> last()
  |> drop(columns: ["_start", "_stop"])
  |> rename(columns: {_value: "_was"})
  |> map(fn: (r) => ({r with _time: time(v: 0)})) // sorts before the current row

union(tables: [told, current])
  |> sort(columns: ["_time"])
  |> fill(column: "_was", usePrevious: true)
  |> filter(fn: (r) => exists r._latest and r._value != (exists r._was and r._was))
  |> tell(
    mapFn: (r) => ({
      channel: "",
      text: "${record.get(r: r, key: tag, default: measurement)}: ${field} is ${r._latest}",
      color: if r._value then "danger" else "good",
    }),
  )()
  |> filter(fn: (r) => r._sent == "true")
  |> drop(columns: ["_latest", "_was", "_sent", "_status"])
  |> to(bucket: "alerts")
