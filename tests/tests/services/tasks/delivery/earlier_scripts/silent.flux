import "date"
import "influxdata/influxdb/secrets"
import "slack"

option task = {name: "silent", every: 1m}

tell = slack.endpoint(url: secrets.get(key: "webhook"))

current = from(bucket: "home")
  |> range(start: -1d, stop: 1s)
  |> filter(fn: (r) => r._measurement == "air" and r._field == "temperature")
  |> last()

told = from(bucket: "alerts")
  |> range(start: -1d, stop: 1s)
  |> filter(fn: (r) => r._measurement == "air_silent" and r._field == task.name)
  |> last()

union(tables: [told, current])
  |> group(columns: ["_measurement", "_field", "_time", "_value"], mode: "except")
  |> max(column: "_time")
  |> filter(fn: (r) => r._measurement == "air" and r._time < date.sub(from: now(), d: 5m))
  |> tell(mapFn: (r) => ({channel: "", text: "${r.room} is silent", color: "warning"}))()
  |> filter(fn: (r) => r._sent == "true")
  |> drop(columns: ["_sent", "_status"])
  |> map(fn: (r) => ({r with _time: now(), _measurement: "air_silent", _field: task.name}))
  |> to(bucket: "alerts")
