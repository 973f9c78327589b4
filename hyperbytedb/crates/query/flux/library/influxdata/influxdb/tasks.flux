import "date"
import "internal/debug"
import "timezone"

// The time that `lastSuccess` returns, if the script sets it.
option lastSuccessTime = debug.null()

// The time `orTime`, which may be a duration from now, whatever the location. As in InfluxDB, earlier runs of a task do not change it.
lastSuccess = (orTime) => if exists lastSuccessTime then lastSuccessTime else date.time(t: orTime, location: timezone.utc)
