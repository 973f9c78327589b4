import "experimental/query"
import "influxdata/influxdb/schema"

// `from` and `range`.
from = (bucket, start, stop=now(), org="") => query.fromRange(bucket, start, stop)

// Reads the measurement `m` with a column for each field, like InfluxQL's `SELECT`.
select = (from, start, stop=now(), m, fields=[], org="", where=(r) => true) =>
    query.inBucket(bucket: from, measurement: m, start: start, stop: stop, fields: fields, predicate: where)
        |> schema.fieldsAsCols()
        |> drop(columns: ["_measurement", "_start", "_stop"])
