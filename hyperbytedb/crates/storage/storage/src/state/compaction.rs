//! The state that the compaction threads share.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use crate::catalog::record::TableName;
use crate::error::StorageError;
use crate::worker::WorkerSignal;

/// How long a corrupt file is excluded from compaction.
const CORRUPT_FILE_BACKOFF: Duration = Duration::from_secs(3600);
/// The same after an error of the operating system, such as a lack of file descriptors.
const READ_ERROR_BACKOFF: Duration = Duration::from_secs(60);
/// The minimum and maximum time for which a table is skipped after a failed compaction. It doubles with each failure.
const BACKOFF_RANGE: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(3600));

/// The running, waiting and postponed compactions.
#[derive(Default)]
pub(crate) struct CompactionState {
    pub signal: WorkerSignal,
    /// True while a worker wakes often, because a small file waits for its purge.
    pub polls_for_purges: AtomicBool,
    has_inode_shortage: AtomicBool,
    active: Mutex<ActiveCompactions>,
    released: Condvar,
    /// Files that could not be read, by path, with the start and the length of the backoff.
    corrupt_files: Mutex<HashMap<String, (Instant, Duration)>>,
    /// Skipped tables, with the start and the length of the backoff.
    backoffs: Mutex<HashMap<TableName, (Instant, Duration)>>,
    throttle: Mutex<Option<Instant>>,
}

#[derive(Default)]
struct ActiveCompactions {
    /// Tables with a running compaction.
    tables: HashSet<TableName>,
}

/// The exclusive right to compact files of a table.
pub(crate) struct CompactionClaim<'a> {
    compaction: &'a CompactionState,
    table: TableName,
}

impl Drop for CompactionClaim<'_> {
    fn drop(&mut self) {
        self.compaction.active.lock().tables.remove(&self.table);
        self.compaction.released.notify_all();
    }
}

impl CompactionState {
    /// Wakes the workers when a shortage begins, since writes are refused until they have combined files.
    pub fn set_inode_shortage(&self, has_shortage: bool) {
        let had_shortage = self
            .has_inode_shortage
            .swap(has_shortage, Ordering::Relaxed);
        if has_shortage && !had_shortage {
            self.signal.notify();
        }
    }

    /// Waits until fewer than `max_running` compactions run, and claims a table; `None` if it is already claimed.
    pub fn try_claim(&self, table: &TableName, max_running: usize) -> Option<CompactionClaim<'_>> {
        let mut active = self.active.lock();
        while active.tables.len() >= max_running.max(1) {
            self.released.wait(&mut active);
        }
        active
            .tables
            .insert(table.clone())
            .then(|| CompactionClaim {
                compaction: self,
                table: table.clone(),
            })
    }

    /// Waits until a table is free, and claims it.
    pub fn claim_blocking(&self, table: &TableName, max_running: usize) -> CompactionClaim<'_> {
        loop {
            if let Some(claim) = self.try_claim(table, max_running) {
                return claim;
            }
            let mut active = self.active.lock();
            if active.tables.contains(table) {
                self.released.wait(&mut active);
            }
        }
    }

    /// The number of running compactions.
    pub fn running_count(&self) -> usize {
        self.active.lock().tables.len()
    }

    /// Excludes a file from compaction for a while.
    pub fn record_unreadable_file(&self, path: &str, error: &StorageError, now: Instant) {
        let delay = match error {
            StorageError::Io { .. } => READ_ERROR_BACKOFF,
            _ => CORRUPT_FILE_BACKOFF,
        };
        self.corrupt_files
            .lock()
            .insert(path.to_owned(), (now, delay));
    }

    /// Ends the exclusion of a file that is intact again, or has left the catalog.
    pub fn forget_unreadable_file(&self, path: &str) {
        self.corrupt_files.lock().remove(path);
    }

    /// Lets compactions try the files again that may well be intact.
    pub fn forget_read_errors(&self) {
        let mut files = self.corrupt_files.lock();
        files.retain(|_, (_, delay)| *delay != READ_ERROR_BACKOFF);
    }

    /// The files that are excluded from compaction.
    pub fn excluded_files(&self, now: Instant) -> HashSet<String> {
        let mut files = self.corrupt_files.lock();
        files.retain(|_, (since, delay)| now.saturating_duration_since(*since) < *delay);
        files.keys().cloned().collect()
    }

    /// Skips a table for a while, longer after each consecutive failure.
    pub fn back_off(&self, table: &TableName, now: Instant) {
        let mut backoffs = self.backoffs.lock();
        let doubled = backoffs
            .get(table)
            .map(|(_, delay)| delay.saturating_mul(2));
        let delay = doubled.unwrap_or(BACKOFF_RANGE.0).min(BACKOFF_RANGE.1);
        backoffs.insert(table.clone(), (now, delay));
    }

    /// The tables whose last compaction failed. They may have been dropped since.
    pub fn failing_tables(&self) -> HashSet<TableName> {
        self.backoffs.lock().keys().cloned().collect()
    }

    /// Records that a compaction of a table succeeded, or that it needs none.
    pub fn record_success(&self, table: &TableName) {
        self.backoffs.lock().remove(table);
    }

    pub fn is_backing_off(&self, table: &TableName, now: Instant) -> bool {
        let backoffs = self.backoffs.lock();
        let backoff = backoffs.get(table);
        backoff.is_some_and(|(since, delay)| now.saturating_duration_since(*since) < *delay)
    }

    /// Reserves `bytes` of the bandwidth that all compactions share, and returns the time until which the caller must
    /// wait. A `bytes_per_second` of 0 means no limit.
    pub fn reserve_bandwidth(&self, bytes: u64, bytes_per_second: u64, now: Instant) -> Instant {
        if bytes_per_second == 0 {
            return now;
        }
        let duration = Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64);
        let mut free_at = self.throttle.lock();
        let next = free_at.map_or(now, |instant| instant.max(now)) + duration;
        *free_at = Some(next);
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(measurement: &str) -> TableName {
        TableName {
            database: "db".into(),
            policy: "p".into(),
            measurement: measurement.into(),
        }
    }

    #[test]
    fn table_allows_one_compaction_at_a_time() {
        let compaction = CompactionState::default();
        let claim = compaction.try_claim(&table("m"), 2).unwrap();
        assert!(compaction.try_claim(&table("m"), 2).is_none());
        let other = compaction.try_claim(&table("n"), 2).unwrap();
        assert_eq!(compaction.running_count(), 2);
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| drop(compaction.claim_blocking(&table("m"), 2)));
            drop((claim, other));
            waiting.join().unwrap();
        });
        assert_eq!(compaction.running_count(), 0);
    }

    #[test]
    fn backoff_doubles_on_failure_and_resets_on_success() {
        let (compaction, start) = (CompactionState::default(), Instant::now());
        let (m, minute) = (table("m"), Duration::from_secs(60));
        compaction.back_off(&m, start);
        assert!(compaction.is_backing_off(&m, start + minute / 2));
        assert!(!compaction.is_backing_off(&m, start + minute));
        compaction.back_off(&m, start);
        assert!(compaction.is_backing_off(&m, start + minute));
        for _ in 0..20 {
            compaction.back_off(&m, start);
        }
        assert!(!compaction.is_backing_off(&m, start + minute * 60));
        compaction.record_success(&m);
        compaction.back_off(&m, start);
        assert!(!compaction.is_backing_off(&m, start + minute));
    }

    #[test]
    fn throttle_spreads_bytes_over_time() {
        let (compaction, start) = (CompactionState::default(), Instant::now());
        let second = Duration::from_secs(1);
        assert_eq!(compaction.reserve_bandwidth(1 << 30, 0, start), start);
        assert_eq!(
            compaction.reserve_bandwidth(100, 100, start),
            start + second
        );
        assert_eq!(
            compaction.reserve_bandwidth(100, 100, start),
            start + second * 2
        );
        assert_eq!(
            compaction.reserve_bandwidth(50, 100, start + second * 9),
            start + second * 9 + second / 2
        );
    }

    #[test]
    fn corrupt_file_is_retried_after_an_hour_and_an_unreadable_one_after_a_minute() {
        let compaction = CompactionState::default();
        let start = Instant::now();
        let corruption = StorageError::CorruptFile {
            path: "corrupt".into(),
            message: "bad checksum".into(),
        };
        let read_error = StorageError::io("cannot open file", "unreadable", "too many open files");
        compaction.record_unreadable_file("corrupt", &corruption, start);
        compaction.record_unreadable_file("unreadable", &read_error, start);

        let excluded_after = |time| compaction.excluded_files(start + time);
        assert_eq!(excluded_after(Duration::ZERO).len(), 2);
        assert_eq!(
            excluded_after(READ_ERROR_BACKOFF),
            ["corrupt".to_string()].into()
        );
        assert!(excluded_after(CORRUPT_FILE_BACKOFF).is_empty());
    }
}
