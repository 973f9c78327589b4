//! The metrics of the periodic Iceberg export. All are 0 if `iceberg.location` is empty.

use std::time::Duration;

use super::table::{Metric, counter, gauge};

const EXPORTER: &str = "hyperbytedb_iceberg_exporter";
const INTERVAL: &str = "hyperbytedb_iceberg_interval_seconds";
const LAG: &str = "hyperbytedb_iceberg_lag_seconds";
const RUNS: &str = "hyperbytedb_iceberg_runs_total";
const FAILED_RUNS: &str = "hyperbytedb_iceberg_failed_runs_total";
const WRITTEN_BYTES: &str = "hyperbytedb_iceberg_written_bytes_total";
const LAST_RUN_FAILED: &str = "hyperbytedb_iceberg_last_run_failed";
const LAST_RUN_DURATION: &str = "hyperbytedb_iceberg_last_run_duration_seconds";

pub(super) const METRICS: &[Metric] = &[
    gauge(
        EXPORTER,
        "1 if `iceberg.location` is set and this node is standalone or the leader, and so exports the Iceberg tables.",
    ),
    gauge(
        INTERVAL,
        "`iceberg.interval` in seconds. 0 if there is no periodic export.",
    ),
    gauge(
        LAG,
        "Seconds since the start of the last Iceberg export in which nothing failed, by any node of the cluster. Infinite if this node knows of none.",
    ),
    counter(RUNS, "Iceberg exports that this node has finished."),
    counter(
        FAILED_RUNS,
        "Iceberg exports of this node that failed for at least one table.",
    ),
    counter(
        WRITTEN_BYTES,
        "Bytes of data files that this node has written to Iceberg tables.",
    ),
    gauge(
        LAST_RUN_FAILED,
        "1 if this node's last Iceberg export failed and none has succeeded since.",
    ),
    gauge(
        LAST_RUN_DURATION,
        "Seconds that this node's last Iceberg export took. 0 once another node has made a newer one.",
    ),
];

/// The values of these metrics.
#[derive(Debug, Clone, Copy)]
pub struct IcebergMetrics {
    pub is_exporter: bool,
    pub interval: Duration,
    pub lag_seconds: f64,
    pub runs: u64,
    pub failed_runs: u64,
    pub written_bytes: u64,
    pub last_run_failed: bool,
    pub last_run_seconds: f64,
}

impl IcebergMetrics {
    pub(super) fn publish(&self) {
        for (name, value) in [
            (EXPORTER, f64::from(self.is_exporter)),
            (INTERVAL, self.interval.as_secs_f64()),
            (LAG, self.lag_seconds),
            (LAST_RUN_FAILED, f64::from(self.last_run_failed)),
            (LAST_RUN_DURATION, self.last_run_seconds),
        ] {
            metrics::gauge!(name).set(value);
        }
        for (name, value) in [
            (RUNS, self.runs),
            (FAILED_RUNS, self.failed_runs),
            (WRITTEN_BYTES, self.written_bytes),
        ] {
            metrics::counter!(name).absolute(value);
        }
    }
}
