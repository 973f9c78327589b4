import "contrib/tomhollingworth/events"
import "experimental"

// The `availability`, `performance`, `quality` and `oee` of production, from its `state`, and from the counters `partCount` and `badCount`.
computeAPQ = (productionEvents, partEvents, runningState, plannedTime, idealCycleTime) => {
    running =
        productionEvents
            |> events.duration(unit: 1ns, columnName: "runTime")
            |> filter(fn: (r) => r.state == runningState)
            |> sum(column: "runTime")
    stamped = (tables) => tables |> duplicate(column: "_stop", as: "_time")
    growth = (column) => stamped(tables: partEvents |> difference(columns: [column], nonNegative: true) |> sum(column))
    parts =
        experimental.join(
            left: growth(column: "partCount"),
            right: growth(column: "badCount"),
            fn: (left, right) => ({left with made: float(v: left.partCount), bad: float(v: right.badCount)}),
        )
    figures = (left, right) => {
        availability = float(v: left.runTime) / float(v: int(v: plannedTime))
        performance = right.made * float(v: int(v: idealCycleTime)) / float(v: left.runTime)
        quality = (right.made - right.bad) / right.made

        return {left with
            availability: availability,
            performance: performance,
            quality: quality,
            oee: availability * performance * quality,
        }
    }

    return experimental.join(left: stamped(tables: running), right: parts, fn: figures)
}

// `computeAPQ` for one stream that has the state and the counters.
APQ = (tables=<-, runningState, plannedTime, idealCycleTime) =>
    computeAPQ(
        productionEvents: tables,
        partEvents: tables,
        runningState: runningState,
        plannedTime: plannedTime,
        idealCycleTime: idealCycleTime,
    )
