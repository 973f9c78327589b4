import "array"
import "experimental"
import "universe"

buckets = universe.buckets
from = universe.from
to = universe.to
wideTo = experimental.to

// Counts the series that have points in a range.
cardinality = (bucket="", bucketID="", org="", orgID="", start, stop=now(), predicate=(r) => true) => {
    source = if bucketID == "" then from(bucket) else if bucket == "" then from(bucketID) else from(bucket, bucketID)
    series = source |> range(start, stop) |> filter(fn: predicate) |> first() |> _firstFields()
    ones = series |> map(fn: (r) => ({_value: 1}))

    return union(tables: [ones, array.from(rows: [{_value: 0}])]) |> sum()
}
