import "join"
import "math"

// Joins each row with the median of its table.
_withMedian = (tables=<-, column, as) =>
    join.time(left: tables, right: tables |> median(column: column, method: "exact_mean"), as: as)

// Compares the series at each time. `_value` becomes the distance from their median, in median distances, and `level` is `anomaly` from `threshold` on.
mad = (table=<-, threshold=3.0) =>
    table
        |> group(columns: ["_time"])
        |> drop(columns: ["_start", "_stop"])
        |> _withMedian(column: "_value", as: (l, r) => ({l with _value_diff: math.abs(x: l._value - r._value)}))
        |> _withMedian(column: "_value_diff", as: (l, r) => ({l with _value_diff_med: r._value_diff}))
        |> filter(fn: (r) => r._value_diff_med > 0.0)
        |> map(fn: (r) => ({r with MAD: 1.4826 * r._value_diff_med, _value: r._value_diff / r._value_diff_med}))
        |> map(fn: (r) => ({r with level: if r._value >= threshold then "anomaly" else "normal"}))
