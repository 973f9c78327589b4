_series = (bucket, predicate, start, stop) => from(bucket) |> range(start, stop) |> filter(fn: predicate)

_of = (measurement) => (r) => r._measurement == measurement

// Lists the values of a tag.
tagValues = (bucket, tag, predicate=(r) => true, start=-30d, stop=now()) =>
    _series(bucket, predicate, start, stop) |> keep(columns: [tag]) |> group() |> distinct(column: tag)

// Lists the tag keys.
tagKeys = (bucket, predicate=(r) => true, start=-30d, stop=now()) =>
    _series(bucket, predicate, start, stop) |> keys() |> keep(columns: ["_value"]) |> distinct()

// Lists the measurements, whatever the range.
measurements = (bucket, start=-30d, stop=now()) => tagValues(bucket: bucket, tag: "_measurement", start: start, stop: stop)

// Lists the fields.
fieldKeys = (bucket, predicate=(r) => true, start=-30d, stop=now()) =>
    tagValues(bucket: bucket, tag: "_field", predicate: predicate, start: start, stop: stop)

// Lists the values of a tag in one measurement.
measurementTagValues = (bucket, measurement, tag, start=-30d, stop=now()) =>
    tagValues(bucket: bucket, tag: tag, predicate: _of(measurement), start: start, stop: stop)

// Lists the tag keys of one measurement.
measurementTagKeys = (bucket, measurement, start=-30d, stop=now()) =>
    tagKeys(bucket: bucket, predicate: _of(measurement), start: start, stop: stop)

// Lists the fields of one measurement.
measurementFieldKeys = (bucket, measurement, start=-30d, stop=now()) =>
    fieldKeys(bucket: bucket, predicate: _of(measurement), start: start, stop: stop)

// Pivots the fields into columns.
fieldsAsCols = (tables=<-) => tables |> pivot(rowKey: ["_time"], columnKey: ["_field"], valueColumn: "_value")
