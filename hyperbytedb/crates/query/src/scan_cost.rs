//! Statistics of a request's scans, for clients that ask for them.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counters over all statements of a request.
#[derive(Debug, Default)]
pub struct ScanCost {
    /// The number of scans that ClickHouse answered, and of all others.
    by_clickhouse: AtomicU64,
    direct: AtomicU64,
    files: AtomicU64,
    series: AtomicU64,
    rows: AtomicU64,
    bytes: AtomicU64,
}

/// The counters at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScanFigures {
    /// `none`, `direct`, `clickhouse` or `both`.
    pub executor: &'static str,
    pub files: u64,
    pub series: u64,
    pub rows: u64,
    pub bytes: u64,
}

impl ScanCost {
    /// Resets the counters, because a slow request is restarted on another thread.
    pub fn clear(&self) {
        for counter in [
            &self.by_clickhouse,
            &self.direct,
            &self.files,
            &self.series,
            &self.rows,
            &self.bytes,
        ] {
            counter.store(0, Ordering::Relaxed);
        }
    }

    /// Counts a scan before it reads.
    pub fn begin(&self, is_by_clickhouse: bool, files: u64, series: u64) {
        let scans = match is_by_clickhouse {
            true => &self.by_clickhouse,
            false => &self.direct,
        };
        scans.fetch_add(1, Ordering::Relaxed);
        self.files.fetch_add(files, Ordering::Relaxed);
        self.series.fetch_add(series, Ordering::Relaxed);
    }

    /// Counts rows and bytes that were read.
    pub fn add(&self, rows: u64, bytes: u64) {
        self.rows.fetch_add(rows, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    #[must_use]
    pub fn figures(&self) -> ScanFigures {
        let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        ScanFigures {
            executor: match (get(&self.direct), get(&self.by_clickhouse)) {
                (0, 0) => "none",
                (_, 0) => "direct",
                (0, _) => "clickhouse",
                _ => "both",
            },
            files: get(&self.files),
            series: get(&self.series),
            rows: get(&self.rows),
            bytes: get(&self.bytes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_those_of_all_scans_since_the_last_start() {
        let cost = ScanCost::default();
        assert_eq!(cost.figures().executor, "none");
        cost.begin(true, 9, 9);
        cost.clear();
        cost.begin(false, 2, 10);
        assert_eq!(cost.figures().executor, "direct");
        cost.begin(true, 1, 5);
        cost.add(7, 56);
        let figures = ScanFigures {
            executor: "both",
            files: 3,
            series: 15,
            rows: 7,
            bytes: 56,
        };
        assert_eq!(cost.figures(), figures);
    }
}
