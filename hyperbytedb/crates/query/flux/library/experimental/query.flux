// `from` and `range`.
fromRange = (bucket, start, stop=now()) => from(bucket) |> range(start, stop)

// Keeps one measurement.
filterMeasurement = (table=<-, measurement) => table |> filter(fn: (r) => r._measurement == measurement)

// Keeps some fields, or all if none is named.
filterFields = (table=<-, fields=[]) =>
    if length(arr: fields) > 0 then table |> filter(fn: (r) => contains(value: r._field, set: fields)) else table

// Reads some fields of one measurement.
inBucket = (bucket, measurement, start, stop=now(), fields=[], predicate=(r) => true) =>
    fromRange(bucket, start, stop) |> filterMeasurement(measurement) |> filterFields(fields) |> filter(fn: predicate)
