import "join"

// Fits a line to the values `y` over their numbers `x`, and adds its `slope`, its value `y_hat` and the squared `errors`. Nulls do not count.
linearRegression = (tables=<-) => {
    points = tables |> rename(columns: {_value: "y"}) |> map(fn: (r) => ({r with x: 1.0, __all: 0})) |> cumulativeSum(columns: ["x"])
    sums =
        points
            |> filter(fn: (r) => exists r.y)
            |> reduce(
                identity: {__all: 0, N: 0.0, sx: 0.0, sy: 0.0, sxx: 0.0, sxy: 0.0},
                fn: (r, accumulator) =>
                    ({accumulator with
                        N: accumulator.N + 1.0,
                        sx: accumulator.sx + r.x,
                        sy: accumulator.sy + r.y,
                        sxx: accumulator.sxx + r.x * r.x,
                        sxy: accumulator.sxy + r.x * r.y,
                    }),
            )
    fit = (l, r) => {
        slope = (r.N * r.sxy - r.sx * r.sy) / (r.N * r.sxx - r.sx * r.sx)
        y_hat = r.sy / r.N + slope * (l.x - r.sx / r.N)

        return {l with N: r.N, sx: r.sx, sy: r.sy, sxx: r.sxx, sxy: r.sxy, slope: slope, y_hat: y_hat}
    }

    return
        join.inner(left: points, right: sums, on: (l, r) => l.__all == r.__all, as: fit)
            |> drop(columns: ["__all"])
            |> map(fn: (r) => ({r with errors: (r.y - r.y_hat) ^ 2.0}))
}
