// Shifts all times, so that the latest one is now.
alignToNow = (tables=<-) => {
    latest = tables |> keep(columns: ["_time"]) |> max(column: "_time") |> findRecord(fn: (key) => true, idx: 0)
    gap = if exists latest._time then int(v: now()) - int(v: latest._time) else 0

    return tables |> timeShift(duration: duration(v: gap))
}
