//! Describes scans for `EXPLAIN`.

use storage::{ReadView, SeriesSet};

use crate::scan::ScanPlan;

/// The part of a scan's plan that follows from its view.
#[must_use]
pub fn base_plan(view: &ReadView) -> ScanPlan {
    let total_series = view.table_series_count();
    ScanPlan {
        series: view.selection().map_or(total_series, SeriesSet::len),
        total_series,
        files: view.files.len() as u64,
        file_bytes: view.files.iter().map(|file| file.bytes).sum(),
        runs: view.runs.len() as u64,
        merge_windows: view.windows.len() as u64,
        ..ScanPlan::default()
    }
}
