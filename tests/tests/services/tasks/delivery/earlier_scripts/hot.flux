import "influxdata/influxdb/secrets"
import "slack"

option task = {name: "too high", every: 1m}

tell = slack.endpoint(url: secrets.get(key: "webhook"))

current = from(bucket: "home")
  |> range(start: -1h)
  |> filter(fn: (r) => r._measurement == "air" and r._field == "temperature")
  |> last()
  |> group(columns: ["room"])
  |> max()
  |> map(fn: (r) => ({_time: now(), room: r.room, degrees: r._value, _value: r._value > 30.0}))

told = from(bucket: "alerts")
  |> range(start: -30d, stop: 1s) // includes now()
  |> filter(fn: (r) => r._measurement == "told" and r._field == task.name)
  |> last()
  |> map(fn: (r) => ({_time: time(v: 0), room: r.room, was: r._value})) // sorts first

union(tables: [told, current])
  |> sort(columns: ["_time"])
  |> fill(column: "was", usePrevious: true)
  |> filter(fn: (r) => exists r.degrees and r._value != (exists r.was and r.was))
  |> tell(mapFn: (r) => ({channel: "", text: "${r.room} has ${r.degrees} degrees", color: if r._value then "danger" else "good"}))()
  |> filter(fn: (r) => r._sent == "true")
  |> map(fn: (r) => ({_time: now(), _measurement: "told", _field: task.name, room: r.room, _value: r._value}))
  |> to(bucket: "alerts")
