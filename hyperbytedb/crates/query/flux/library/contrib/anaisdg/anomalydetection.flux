import "join"
import "math"

// Joins each row with the median of its table.
_withMedian = (tables=<-, column, as) =>
    join.time(left: tables, right: tables |> median(column: column, method: "exact_mean"), as: as)

// Finds the series that differ from the others. At each time, it takes each value's distance from the median of all series, and divides it by the median of those distances. The result replaces `_value`. `level` is `anomaly` if the result is at least `threshold`, and otherwise `normal`.
mad = (table=<-, threshold=3.0) =>
    table
        |> group(columns: ["_time"])
        |> drop(columns: ["_start", "_stop"])
        |> _withMedian(column: "_value", as: (l, r) => ({l with _value_diff: math.abs(x: l._value - r._value)}))
        |> _withMedian(column: "_value_diff", as: (l, r) => ({l with _value_diff_med: r._value_diff}))
        |> filter(fn: (r) => r._value_diff_med > 0.0)
        |> map(fn: (r) => ({r with MAD: 1.4826 * r._value_diff_med, _value: r._value_diff / r._value_diff_med}))
        |> map(fn: (r) => ({r with level: if r._value >= threshold then "anomaly" else "normal"}))
