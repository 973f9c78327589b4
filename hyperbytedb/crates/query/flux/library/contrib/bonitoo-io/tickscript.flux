import "array"
import "experimental"
import "influxdata/influxdb/monitor"
import "universe"

_addToKey = (tables=<-, column) => tables |> experimental.group(columns: [column], mode: "extend")

// The record `check` for `alert` and `deadman`.
defineCheck = (id, name, type="custom") => ({_check_id: id, _check_name: name, _type: type, tags: {}})

// `monitor.check` with the columns `id`, `details` and `_topic` of Kapacitor's alerts.
alert = (
        tables=<-,
        check,
        id=(r) => "${r._check_id}",
        details=(r) => "",
        message=(r) => "Threshold Check: ${r._check_name} is: ${r._level}",
        crit=(r) => false,
        warn=(r) => false,
        info=(r) => false,
        ok=(r) => true,
        topic="",
    ) => {
    described =
        tables
            |> drop(columns: ["_start", "_stop"])
            |> experimental.set(o: {_check_id: check._check_id, _check_name: check._check_name})
            |> map(fn: (r) => ({r with id: id(r)}))
            |> map(fn: (r) => ({r with details: details(r)}))
    filed = if topic == "" then described else described |> set(key: "_topic", value: topic) |> _addToKey(column: "_topic")

    return filed |> monitor.check(data: check, messageFn: message, crit: crit, warn: warn, info: info, ok: ok)
}

// An `alert` that is critical for each table with at most `threshold` rows, or for `measurement` if there is no table.
deadman = (
        tables=<-,
        check,
        measurement,
        threshold=0,
        id=(r) => "${r._check_id}",
        message=(r) => "Deadman Check: ${r._check_name} is: " + (if r.dead then "dead" else "alive"),
        topic="",
    ) => {
    counts = tables |> map(fn: (r) => ({r with __rows: 1})) |> sum(column: "__rows")
    nothing = array.from(rows: [{_measurement: measurement, __rows: 0}]) |> group(columns: ["_measurement"])
    found = counts |> findRecord(fn: (key) => true, idx: 0)

    return
        (if exists found.__rows then counts else nothing)
            |> map(fn: (r) => ({r with _time: now(), dead: r.__rows <= threshold}))
            |> drop(columns: ["__rows"])
            |> alert(check: check, id: id, message: message, crit: (r) => r.dead, topic: topic)
}

// Renames a column, after an aggregate or a selector if one is given.
select = (tables=<-, column="_value", fn=(column, tables=<-) => tables, as) => {
    old = column

    return tables |> fn(column) |> rename(fn: (column) => if column == old then as else column)
}

compute = select

// Like `select`, for each window. An empty one gets `defaultValue`.
selectWindow = (tables=<-, column="_value", fn, as, every, defaultValue) =>
    tables |> aggregateWindow(every, fn, column) |> fill(column: column, value: defaultValue) |> select(column, as)

// Groups by some columns and the measurement.
groupBy = (tables=<-, columns) => tables |> group(columns) |> _addToKey(column: "_measurement")

// Joins two streams, and names the measurement of the result.
join = (tables, on=["_time"], measurement) =>
    universe.join(tables, on) |> set(key: "_measurement", value: measurement) |> _addToKey(column: "_measurement")
