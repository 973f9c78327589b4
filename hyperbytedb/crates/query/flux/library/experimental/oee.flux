import "contrib/tomhollingworth/events"
import "experimental"

// The `availability`, `performance`, `quality` and `oee` of production, from its `state`, and from the counters `partCount` and `badCount`.
computeAPQ = (productionEvents, partEvents, runningState, plannedTime, idealCycleTime) => {
    running =
        productionEvents
            |> events.duration(unit: 1ns, columnName: "runTime")
            |> filter(fn: (r) => r.state == runningState)
            |> sum(column: "runTime")
    parts =
        partEvents
            |> difference(columns: ["partCount", "badCount"], nonNegative: true)
            |> reduce(
                identity: {made: 0.0, bad: 0.0},
                fn: (r, accumulator) =>
                    ({
                        made: accumulator.made + (if exists r.partCount then float(v: r.partCount) else 0.0),
                        bad: accumulator.bad + (if exists r.badCount then float(v: r.badCount) else 0.0),
                    }),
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
    stamped = (tables) => tables |> duplicate(column: "_stop", as: "_time")

    return experimental.join(left: stamped(tables: running), right: stamped(tables: parts), fn: figures)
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
