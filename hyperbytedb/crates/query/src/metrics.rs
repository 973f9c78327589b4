//! Metrics of running scans. The process registers and exports them.

use std::time::Duration;

use metrics::histogram;

/// The seconds that the embedded ClickHouse spent on a scan, including the time of its reader.
pub const SCAN_SECONDS: &str = "hyperbytedb_chdb_query_seconds";

/// Records a query when the embedded engine has answered it or its reader was dropped.
pub(crate) fn record_chdb_query(elapsed: Duration) {
    histogram!(SCAN_SECONDS).record(elapsed);
}
