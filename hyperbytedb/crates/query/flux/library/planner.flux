// Names rules of InfluxDB's planner. None of them exists here, so there is nothing to disable.
option disableLogicalRules = []

// Like `disableLogicalRules`.
option disablePhysicalRules = []
