import "date"
import "testing"
import "universe"

addDuration = date.add
subDuration = date.sub
count = universe.count
distinct = universe.distinct
fill = universe.fill
first = universe.first
histogram = universe.histogram
histogramQuantile = universe.histogramQuantile
integral = universe.integral
kaufmansAMA = universe.kaufmansAMA
last = universe.last
max = universe.max
mean = universe.mean
min = universe.min
mode = universe.mode
quantile = universe.quantile
skew = universe.skew
spread = universe.spread
stddev = universe.stddev
sum = universe.sum
unique = universe.unique
window = universe.window

// Like `testing.diff`, but NaN equals NaN.
diff = (got=<-, want) => testing.diff(got: got, want: want, nansEqual: true)

// Runs `first` to its end, so that `second` reads what it wrote, and returns `second`.
chain = (first, second) => {
    first |> findRecord(fn: (key) => false, idx: 0)

    return second
}

// Shifts the times of each table, so that its first row is at `alignTo`.
alignTime = (tables=<-, alignTo=1970-01-01T00:00:00Z) =>
    tables
        |> stateDuration(fn: (r) => true, column: "__since", unit: 1ns)
        |> map(fn: (r) => ({r with _time: time(v: int(v: alignTo) + r.__since)}))
        |> drop(columns: ["__since"])
