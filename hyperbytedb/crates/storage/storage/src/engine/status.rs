//! The state of the engine for operators. Never waits long for a lock that writes or queries may hold.

use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::catalog::CatalogTransaction;
use crate::engine::{COMMIT_QUEUE_CAPACITY, Engine, SeriesMemory};
use crate::error::Result;
use crate::files::SummaryStatus;
use crate::metrics::BackgroundStats;
use crate::parquet::page_cache::PageCacheStatus;
use crate::state::EnginePositions;

/// The maximum wait for one lock.
const LOCK_TIMEOUT: Duration = Duration::from_millis(5);
/// The maximum wait for all locks together.
const TOTAL_LOCK_TIMEOUT: Duration = Duration::from_millis(25);

/// A snapshot of the engine's state. A value is `None` if its lock could not be acquired in time.
#[derive(Debug, Clone, Default)]
pub struct EngineStatus {
    pub unflushed_bytes: usize,
    /// The limit at which writes are stalled, and eventually rejected.
    pub unflushed_bytes_max: usize,
    pub positions: Option<EnginePositions>,
    /// Writes that wait for the WAL.
    pub commits_waiting: usize,
    pub commits_waiting_max: usize,
    /// Whether a flush is running.
    pub flushing: bool,
    pub flush_failed: bool,
    /// Whether the WAL or the catalog takes no writes.
    pub store_failed: bool,
    /// Whether the wall clock is so far ahead of the expected time that the removal of expired points is suspended.
    pub clock_suspect: bool,
    pub background: BackgroundStats,
    /// The number of running compactions.
    pub running_compactions: usize,
    /// Files that are corrupt or missing, or that compaction skips because it could not read them.
    pub corrupt_files: usize,
    /// Orphans, whether they are copies or kept for good.
    pub orphaned_files: usize,
    /// WAL entries that the last start could not read.
    pub wal_entries_lost: u64,
    pub cached_footers: usize,
    pub footer_bytes: usize,
    pub footer_bytes_max: usize,
    /// The size of the cached indexes of summaries.
    pub summary_cache_bytes: u64,
    pub summary_cache_bytes_max: usize,
    pub page_cache: PageCacheStatus,
    /// The maximum number of series in a database; 0 = no limit.
    pub series_max: usize,
    pub series_memory: SeriesMemory,
    pub content_stats: Option<ContentStats>,
}

/// Counts and sizes of the stored data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ContentStats {
    pub databases: usize,
    /// A measurement counts once for each retention policy that it is in.
    pub measurements: usize,
    pub series: u64,
    /// The number of series in the database that has the most.
    pub max_series_per_database: u64,
    pub files: u64,
    pub file_bytes: u64,
    /// Tables whose last compaction failed.
    pub tables_failing_compaction: u64,
    pub summary_bytes: u64,
    /// Files that may still get a summary.
    pub summary_pending_files: u64,
    pub tombstones: u64,
    /// Files that may contain deleted points, which compaction will remove.
    pub tombstone_files: u64,
    pub tombstone_file_bytes: u64,
}

impl Engine {
    /// Returns true if nothing has been created here yet, either by the first start or by other nodes.
    ///
    /// # Errors
    /// When the catalog cannot be read.
    pub fn is_new(&self) -> Result<bool> {
        self.state.catalog.is_new()
    }

    /// Records durably that the first start has created everything.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn finish_first_start(&self) -> Result<()> {
        let mut changes = CatalogTransaction::default();
        changes.set_new(false);
        self.state.catalog.commit(changes)
    }

    /// The current state of the engine.
    #[must_use]
    pub fn status(&self) -> EngineStatus {
        let state = &self.state;
        let (cached_footers, footer_bytes) = state.data_files.footer_cache_size();
        let mut corrupt_files = state.compaction.excluded_files(state.monotonic.now());
        // An evicted file is also unreadable during an outage. If its object is really damaged, the scrubber records that.
        corrupt_files.retain(|path| !state.data_files.cache().is_evicted(path));
        corrupt_files.extend(state.data_files.corrupt_paths());

        EngineStatus {
            unflushed_bytes: self.unflushed_bytes(),
            unflushed_bytes_max: state.config.cache_bytes_max,
            positions: state
                .positions
                .try_lock_for(LOCK_TIMEOUT)
                .map(|positions| *positions),
            commits_waiting: self.commits_waiting(),
            commits_waiting_max: COMMIT_QUEUE_CAPACITY,
            flushing: state.flush.running.try_lock().is_none(),
            flush_failed: state.flush.has_failed.load(Ordering::Relaxed),
            store_failed: state.check_stores().is_err(),
            background: state.background_counters.snapshot(),
            running_compactions: state.compaction.running_count(),
            corrupt_files: corrupt_files.len(),
            orphaned_files: state.inventory.orphans.lock().paths().count(),
            wal_entries_lost: state.wal_entries_lost.load(Ordering::Relaxed),
            clock_suspect: state.retention.is_suspended(),
            cached_footers,
            footer_bytes,
            footer_bytes_max: state.config.footer_cache_bytes,
            summary_cache_bytes: state.summaries.cached_bytes(),
            summary_cache_bytes_max: state.config.summary_cache_bytes,
            page_cache: state.data_files.page_cache().status(),
            series_max: state.config.series_max,
            series_memory: self.series_memory(),
            content_stats: self.content_stats(),
        }
    }

    /// The number of corrupt or missing data files that any reader has found, with the error of the first. Files that
    /// have changed since are verified first: small ones at once, and others in the background.
    #[must_use]
    pub fn corrupt_files(&self) -> Option<(usize, String)> {
        /// Callers such as `/health` must not wait long.
        const MAX_RECHECK_BYTES: u64 = 16 << 20;
        if !crate::scrub::recheck_corrupt_files(&self.state, MAX_RECHECK_BYTES) {
            self.state.scrub.notify();
        }
        let data = &self.state.data_files;
        let paths = data.corrupt_paths();
        let first_error = paths.iter().find_map(|path| data.corruption(path))?;
        Some((paths.len(), first_error.to_string()))
    }

    /// Returns the path of the saved copy of a corrupt WAL file, if it still exists and no peer can supply the lost
    /// entries.
    #[must_use]
    pub fn corrupt_wal_copy(&self) -> Option<std::path::PathBuf> {
        super::corrupt_wal::retained_copy(&self.state)
    }

    fn content_stats(&self) -> Option<ContentStats> {
        let deadline = Instant::now() + TOTAL_LOCK_TIMEOUT;
        let (databases, tables, tombstones) = {
            let schema = self.state.schema.try_read_for(LOCK_TIMEOUT)?;
            let tombstones = schema.tombstone_count() as u64;
            (schema.databases.len(), schema.tables(None), tombstones)
        };

        let mut contents = ContentStats {
            databases,
            tombstones,
            ..ContentStats::default()
        };
        let mut series_by_database: HashMap<&str, u64> = HashMap::new();
        let failing_tables = self.state.compaction.failing_tables();
        for table in &tables {
            let inner = table.try_read_until(deadline)?;
            let series = inner.series.len() as u64;
            contents.measurements += usize::from(series > 0);
            contents.series += series;
            *series_by_database
                .entry(&table.stored_name.database)
                .or_default() += series;

            contents.tables_failing_compaction +=
                u64::from(failing_tables.contains(&table.stored_name));
            contents.files += inner.files.len() as u64;
            contents.file_bytes += inner.files.iter().map(|file| file.bytes).sum::<u64>();
            for file in inner
                .files
                .iter()
                .filter(|file| self.state.summaries.is_eligible(file))
            {
                match file.summary() {
                    SummaryStatus::Ready { bytes, .. } => contents.summary_bytes += bytes,
                    status => contents.summary_pending_files += u64::from(status.is_pending()),
                }
            }
            for file in inner.files.iter().filter(|file| inner.has_deletes_in(file)) {
                contents.tombstone_files += 1;
                contents.tombstone_file_bytes += file.bytes;
            }
        }

        contents.max_series_per_database =
            series_by_database.into_values().max().unwrap_or_default();
        Some(contents)
    }
}
