//! Statistics of a request's scans, for clients that request them.

use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};

/// What a scan of an SQL statement sends to the SQL engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pushdown {
    Rows,
    NewestRows,
    TopRows,
    Aggregates,
}

/// Counters over all statements of a request.
#[derive(Debug, Default)]
pub struct ScanStats {
    scans: AtomicU64,
    files: AtomicU64,
    series: AtomicU64,
    rows: AtomicU64,
    bytes: AtomicU64,
    /// A bit for each kind of [`Pushdown`].
    pushdown: AtomicU8,
}

/// The counters at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScanStatsSnapshot {
    /// `direct`, or `none` if nothing was scanned.
    pub executor: &'static str,
    pub files: u64,
    pub series: u64,
    pub rows: u64,
    pub bytes: u64,
}

impl ScanStats {
    /// Resets the counters. Used when a slow request is restarted on another thread.
    pub fn clear(&self) {
        for counter in [
            &self.scans,
            &self.files,
            &self.series,
            &self.rows,
            &self.bytes,
        ] {
            counter.store(0, Ordering::Relaxed);
        }
    }

    /// Counts a scan before it reads.
    pub fn record_scan(&self, files: u64, series: u64) {
        self.scans.fetch_add(1, Ordering::Relaxed);
        self.files.fetch_add(files, Ordering::Relaxed);
        self.series.fetch_add(series, Ordering::Relaxed);
    }

    pub fn record_pushdown(&self, pushdown: Pushdown) {
        self.pushdown
            .fetch_or(1 << pushdown as u8, Ordering::Relaxed);
    }

    /// The names of the kinds of [`Pushdown`] that were used, joined by commas.
    #[must_use]
    pub fn pushdown(&self) -> String {
        let used = self.pushdown.load(Ordering::Relaxed);
        let kinds = [
            (Pushdown::Rows, "rows"),
            (Pushdown::NewestRows, "newest"),
            (Pushdown::TopRows, "top"),
            (Pushdown::Aggregates, "aggregates"),
        ];
        let kinds = kinds
            .into_iter()
            .filter(|(kind, _)| used & (1 << *kind as u8) != 0);
        kinds.map(|(_, name)| name).collect::<Vec<_>>().join(",")
    }

    /// Counts rows and bytes that were read.
    pub fn add(&self, rows: u64, bytes: u64) {
        self.rows.fetch_add(rows, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    #[must_use]
    pub fn snapshot(&self) -> ScanStatsSnapshot {
        let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        ScanStatsSnapshot {
            executor: match get(&self.scans) {
                0 => "none",
                _ => "direct",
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
    fn statistics_include_only_scans_since_they_were_last_cleared() {
        let stats = ScanStats::default();
        assert_eq!(stats.snapshot().executor, "none");
        stats.record_scan(9, 9);
        stats.clear();
        stats.record_scan(2, 10);
        assert_eq!(stats.snapshot().executor, "direct");
        stats.record_scan(1, 5);
        stats.add(7, 56);
        let expected = ScanStatsSnapshot {
            executor: "direct",
            files: 3,
            series: 15,
            rows: 7,
            bytes: 56,
        };
        assert_eq!(stats.snapshot(), expected);
    }
}
