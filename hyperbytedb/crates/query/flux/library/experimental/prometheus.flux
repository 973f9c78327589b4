import "universe"

// A quantile of Prometheus's histograms at each time. In version 1 of the format, the bound is the field; in version 2, the tag `le`.
histogramQuantile = (tables=<-, quantile, metricVersion=2, onNonmonotonic="error") => {
    bins =
        if metricVersion == 1 then
            tables
                |> filter(fn: (r) => r._field != "sum" and r._field != "count")
                |> rename(columns: {_field: "le"})
        else if metricVersion == 2 then
            tables
        else
            die(msg: "the argument metricVersion must be 1 or 2")

    return
        bins
            |> group(columns: ["le", "_value"], mode: "except")
            |> map(fn: (r) => ({r with le: float(v: r.le)}))
            |> universe.histogramQuantile(quantile, onNonmonotonic)
            |> set(key: "quantile", value: string(v: quantile))
            |> group(columns: ["_time", "_value"], mode: "except")
}
