import "experimental"

// The mean growth of counters per `unit` in each window, added up over each group.
rate = (tables=<-, every, groupColumns=[], unit=1s) => {
    // The planner recognizes these steps, and runs them without a table for each window.
    total = (tables=<-, column) =>
        tables
            |> mean(column)
            |> group(columns: groupColumns)
            |> experimental.group(columns: ["_start", "_stop"], mode: "extend")
            |> sum(column)

    return tables |> derivative(unit: unit, nonNegative: true) |> aggregateWindow(every: every, fn: total)
}
