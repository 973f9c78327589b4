import "date"
import "internal/debug"

// The time that `lastSuccess` returns, if the script sets it.
option lastSuccessTime = debug.null()

// The time `orTime`, which may be a duration from now. As in InfluxDB, earlier runs of a task do not change it.
lastSuccess = (orTime) => if exists lastSuccessTime then lastSuccessTime else date.time(t: orTime)
