// Changes nothing.
pass = (tables=<-) => tables |> timeShift(duration: 0s, columns: [])

opaque = pass
slurp = pass

// Runs a stream, and drops its tables.
sink = (tables=<-) => tables |> pass() |> filter(fn: (r) => false)
