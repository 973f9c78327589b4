import "dict"
import "experimental"
import "influxdata/influxdb/schema"
import "universe"

// The bucket of statuses and notifications. Create it with `CREATE DATABASE _monitoring`.
bucket = "_monitoring"

// A level.
levelOK = "ok"

// A level.
levelInfo = "info"

// A level.
levelWarn = "warn"

// A level.
levelCrit = "crit"

// A level.
levelUnknown = "unknown"

// What `check` does with its statuses: it writes them to `_monitoring`.
option write = (tables=<-) => tables |> experimental.to(bucket)

// What `notify` does with its notifications: it writes them to `_monitoring`.
option log = (tables=<-) => tables |> experimental.to(bucket)

_addToKey = (tables=<-, columns) => tables |> experimental.group(columns: columns, mode: "extend")

_tag = (tables=<-, tags) => tables |> experimental.set(o: tags) |> _addToKey(columns: experimental.objectKeys(o: tags))

_read = (measurement, start, stop, fn) =>
    universe.from(bucket)
        |> range(start, stop)
        |> filter(fn: (r) => r._measurement == measurement)
        |> filter(fn)
        |> schema.fieldsAsCols()

// Reads statuses.
from = (start, stop=now(), fn=(r) => true) => _read(measurement: "statuses", start: start, stop: stop, fn: fn)

// Reads notifications.
logs = (start, stop=now(), fn) => _read(measurement: "notifications", start: start, stop: stop, fn: fn)

// Gives each row the first level whose function is true, and a message, and writes it as a status. `data` has `_check_id`, `_check_name`, `_type` and `tags`.
check = (tables=<-, data, messageFn, crit=(r) => false, warn=(r) => false, info=(r) => false, ok=(r) => true) => {
    level = (r) =>
        if crit(r) then
            levelCrit
        else if warn(r) then
            levelWarn
        else if info(r) then
            levelInfo
        else if ok(r) then
            levelOK
        else
            levelUnknown

    return
        tables
            |> _tag(tags: data.tags)
            |> map(
                fn: (r) =>
                    ({r with
                        _level: level(r),
                        _source_measurement: r._measurement,
                        _source_timestamp: int(v: r._time),
                        _time: now(),
                    }),
            )
            |> _tag(tags: {_measurement: "statuses", _type: data._type, _check_id: data._check_id, _check_name: data._check_name})
            |> map(fn: (r) => ({r with _message: messageFn(r)}))
            |> _addToKey(columns: ["_source_measurement", "_level"])
            |> write()
}

// Passes statuses through the function `endpoint`, which sets `_sent`, and writes them as notifications with the tags `data`.
notify = (tables=<-, endpoint, data) =>
    tables
        |> _tag(tags: data)
        |> map(fn: (r) => ({r with _measurement: "notifications", _status_timestamp: int(v: r._time), _time: now()}))
        |> endpoint()
        |> _addToKey(columns: ["_sent"])
        |> log()

// Keeps the latest row of each table, and sets `dead` if it is older than `t`.
deadman = (tables=<-, t) => tables |> max(column: "_time") |> map(fn: (r) => ({r with dead: r._time < t}))

// Keeps the statuses whose level differs from the one before, and is `toLevel` after `fromLevel`.
stateChanges = (tables=<-, fromLevel="any", toLevel="any") => {
    // Levels get numbers, so that `difference` can look at the row before.
    numbers = [fromLevel: 5, toLevel: 6, levelOK: 1, levelInfo: 2, levelWarn: 3, levelCrit: 4]
    number = (level) => dict.get(dict: numbers, key: level, default: 0)

    return
        tables
            |> map(fn: (r) => ({r with __step: number(level: r._level)}))
            |> duplicate(column: "_level", as: "__level")
            |> drop(columns: ["_level"])
            |> rename(columns: {__level: "_level"})
            |> sort(columns: ["_source_timestamp", "_time"])
            |> difference(columns: ["__step"])
            |> filter(
                fn: (r) =>
                    r.__step != 0 and (toLevel == "any" or r._level == toLevel)
                        and (fromLevel == "any" or number(level: r._level) - r.__step == number(level: fromLevel)),
            )
            |> drop(columns: ["__step"])
            |> _addToKey(columns: ["_level"])
}

// Keeps the statuses whose level differs from the one before.
stateChangesOnly = (tables=<-) => tables |> stateChanges()
