//! Metrics of running scans. The process registers and exports them.

use std::time::Duration;

use metrics::histogram;

/// The seconds that the embedded ClickHouse spent on a scan, including the time spent consuming its result.
pub const SCAN_SECONDS: &str = "hyperbytedb_chdb_query_seconds";

/// Records the duration of a ClickHouse query once it has finished or its reader has been dropped.
pub(crate) fn record_chdb_query(elapsed: Duration) {
    histogram!(SCAN_SECONDS).record(elapsed);
}
