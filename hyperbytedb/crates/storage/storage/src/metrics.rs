//! The engine's metrics. Their names are defined here; the process that exports them registers their descriptions.

use std::time::Duration;

use metrics::{counter, gauge, histogram};
use parking_lot::Mutex;

pub const WAL_APPENDS: &str = "hyperbytedb_wal_appends_total";
pub const WAL_BYTES: &str = "hyperbytedb_wal_appended_bytes_total";
pub const WAL_ERRORS: &str = "hyperbytedb_wal_errors_total";
pub const WAL_COMMIT_SECONDS: &str = "hyperbytedb_wal_commit_seconds";
pub const WAL_COMMIT_ENTRIES: &str = "hyperbytedb_wal_commit_entries";
pub const WRITES_REJECTED: &str = "hyperbytedb_writes_refused_total";
pub const FLUSH_RUNS: &str = "hyperbytedb_flush_runs_total";
pub const FLUSH_ERRORS: &str = "hyperbytedb_flush_errors_total";
pub const FLUSH_SECONDS: &str = "hyperbytedb_flush_duration_seconds";
pub const FLUSH_POINTS: &str = "hyperbytedb_flush_points_total";
pub const FILES_WRITTEN: &str = "hyperbytedb_parquet_files_written_total";
pub const FILE_BYTES_WRITTEN: &str = "hyperbytedb_parquet_bytes_written_total";
pub const VERSIONS_BEYOND_CLOCK: &str = "hyperbytedb_versions_beyond_clock_total";

pub const POINTS_NEWER_THAN_DROP: &str = "hyperbytedb_points_newer_than_drop_total";

/// Counts points that a drop has removed although they were written after it was issued.
pub(crate) fn record_points_newer_than_drop(points: u64) {
    counter!(POINTS_NEWER_THAN_DROP).increment(points);
}

pub const FOOTER_CACHE_MISSES: &str = "hyperbytedb_footer_cache_misses_total";

/// Counts a footer or the index of a summary that is read into its cache. One key sets the size of both caches.
pub(crate) fn record_footer_cache_miss() {
    counter!(FOOTER_CACHE_MISSES).increment(1);
}

pub const FILES_QUARANTINED: &str = "hyperbytedb_files_put_aside_total";

/// Counts a corrupt file that was quarantined.
pub(crate) fn record_quarantined_file() {
    counter!(FILES_QUARANTINED).increment(1);
}

pub const FILES_CORRUPT: &str = "hyperbytedb_files_damaged_total";
pub const SCRUB_BYTES: &str = "hyperbytedb_scrub_bytes_total";

/// Counts a file of `bytes` bytes that was verified against its checksums.
pub(crate) fn record_scrubbed_file(bytes: u64) {
    counter!(SCRUB_BYTES).increment(bytes);
}

/// Counts a file that was found corrupt or missing.
pub(crate) fn record_corrupt_file() {
    counter!(FILES_CORRUPT).increment(1);
}

/// Counts a version from another node that is too far ahead of cluster time.
pub(crate) fn record_future_version() {
    counter!(VERSIONS_BEYOND_CLOCK).increment(1);
}

pub const COMPACTION_RUNS: &str = "hyperbytedb_compaction_runs_total";
/// The values of the label `kind` of compactions.
pub const COMPACTION_KINDS: [&str; 6] = ["tier", "settle", "absorb", "widen", "split", "clean"];
pub const COMPACTION_ERRORS: &str = "hyperbytedb_compaction_errors_total";
pub const COMPACTION_SECONDS: &str = "hyperbytedb_compaction_duration_seconds";
pub const COMPACTION_ROWS: &str = "hyperbytedb_compaction_rows_total";
pub const COMPACTION_BYTES_READ: &str = "hyperbytedb_compaction_bytes_read_total";
pub const COMPACTION_BYTES_WRITTEN: &str = "hyperbytedb_compaction_bytes_written_total";
pub const COMPACTION_FILES: &str = "hyperbytedb_compaction_files_merged_total";
pub const COMPACTION_DEBT: &str = "hyperbytedb_compaction_debt_files";

pub const RETENTION_FILES: &str = "hyperbytedb_retention_files_removed_total";
pub const RETENTION_BYTES: &str = "hyperbytedb_retention_bytes_removed_total";

/// The engine's background work since its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BackgroundStats {
    pub compactions: u64,
    pub compactions_failed: u64,
    pub files_compacted: u64,
    pub rows_compacted: u64,
    pub compaction_bytes_read: u64,
    pub compaction_bytes_written: u64,
    /// The number of surplus files that compaction has yet to eliminate.
    pub debt_files: u64,
    pub files_expired: u64,
    pub bytes_expired: u64,
}

/// The live counters behind [`BackgroundStats`].
#[derive(Debug, Default)]
pub(crate) struct BackgroundCounters(Mutex<BackgroundStats>);

impl BackgroundCounters {
    pub fn snapshot(&self) -> BackgroundStats {
        *self.0.lock()
    }

    /// Counts expired files and their bytes.
    pub fn record_expired(&self, files: u64, bytes: u64) {
        counter!(RETENTION_FILES).increment(files);
        counter!(RETENTION_BYTES).increment(bytes);
        let mut totals = self.0.lock();
        totals.files_expired += files;
        totals.bytes_expired += bytes;
    }

    /// Counts a completed compaction.
    pub fn record_compaction(
        &self,
        kind: &'static str,
        duration: Duration,
        merged: &CompactionStats,
    ) {
        counter!(COMPACTION_RUNS, "kind" => kind).increment(1);
        histogram!(COMPACTION_SECONDS).record(duration);
        counter!(COMPACTION_ROWS).increment(merged.rows);
        counter!(COMPACTION_BYTES_READ).increment(merged.bytes_read);
        counter!(COMPACTION_BYTES_WRITTEN).increment(merged.bytes_written);
        counter!(COMPACTION_FILES).increment(merged.files);
        let mut totals = self.0.lock();
        totals.compactions += 1;
        totals.files_compacted += merged.files;
        totals.rows_compacted += merged.rows;
        totals.compaction_bytes_read += merged.bytes_read;
        totals.compaction_bytes_written += merged.bytes_written;
    }

    /// Counts a failed compaction.
    pub fn record_compaction_failure(&self) {
        counter!(COMPACTION_ERRORS).increment(1);
        self.0.lock().compactions_failed += 1;
    }

    /// Sets the number of surplus files that compaction has yet to eliminate.
    pub fn set_compaction_debt(&self, files: u64) {
        gauge!(COMPACTION_DEBT).set(files as f64);
        self.0.lock().debt_files = files;
    }
}

/// Records a group of entries that was appended to the WAL.
pub(crate) fn record_wal_commit(entries: usize, bytes: usize, duration: Duration, succeeded: bool) {
    if !succeeded {
        counter!(WAL_ERRORS).increment(1);
        return;
    }
    counter!(WAL_APPENDS).increment(entries as u64);
    counter!(WAL_BYTES).increment(bytes as u64);
    histogram!(WAL_COMMIT_SECONDS).record(duration);
    histogram!(WAL_COMMIT_ENTRIES).record(entries as f64);
}

/// Counts a write that was rejected because the memtables are full.
pub(crate) fn record_rejected_write() {
    counter!(WRITES_REJECTED).increment(1);
}

/// Records a completed flush.
pub(crate) fn record_flush(duration: Duration, succeeded: bool) {
    counter!(FLUSH_RUNS).increment(1);
    histogram!(FLUSH_SECONDS).record(duration);
    if !succeeded {
        counter!(FLUSH_ERRORS).increment(1);
    }
}

/// The amounts that a compaction read and wrote.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct CompactionStats {
    pub files: u64,
    /// Rows written.
    pub rows: u64,
    pub bytes_read: u64,
    pub bytes_written: u64,
}

/// Counts a new file in the catalog, with its bytes and rows.
pub(crate) fn record_file_written(bytes: u64, rows: u64) {
    counter!(FILES_WRITTEN).increment(1);
    counter!(FILE_BYTES_WRITTEN).increment(bytes);
    counter!(FLUSH_POINTS).increment(rows);
}
