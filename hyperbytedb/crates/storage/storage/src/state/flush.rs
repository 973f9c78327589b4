//! The state shared by writers and the flush thread.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

use parking_lot::{Condvar, Mutex};

use super::EngineState;
use crate::config::TINY_BYTES;

/// A request to the flush thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct FlushRequest {
    pub requested: bool,
    pub stop: bool,
}

/// The number of tiny tables at some time, on which the postponing of a flush depends.
pub(crate) struct TinyTableCount {
    pub time: Instant,
    pub tables: usize,
}

/// Tracks unflushed points and the progress of flushes.
#[derive(Default)]
pub(crate) struct FlushState {
    /// Held from the decision whether a flush is due until the end of that flush.
    pub tiny_table_count: Mutex<Option<TinyTableCount>>,
    /// Held during a whole flush; two never run at once.
    pub running: Mutex<()>,
    pub unflushed_bytes: AtomicUsize,
    /// When the oldest unflushed point arrived.
    pub oldest_unflushed: Mutex<Option<Instant>>,
    /// The size of the WAL entries since the last freeze.
    pub wal_bytes: AtomicUsize,
    /// The version of the last WAL entry. It changes only under the `positions` lock.
    pub last_version: AtomicU64,
    /// The number of unflushed positions for which the replay found no entry.
    pub absent_entries: AtomicU64,
    /// Set if the next flush must not be postponed: the tombstone of a delete or a drop waits for it, or it writes
    /// replayed points, whose age is unknown.
    pub is_awaited: AtomicBool,
    /// Set if a table may have keys of dropped series that the flush thread can free.
    pub has_unused_keys: AtomicBool,
    pub request: Mutex<FlushRequest>,
    pub wakeup: Condvar,
    /// The last time a delete requested a flush.
    pub last_delete_request: Mutex<Option<Instant>>,
    /// Woken after each flush.
    pub done: tokio::sync::Notify,
    /// The error that stopped the last flush, until one succeeds.
    pub error: Mutex<Option<String>>,
    /// Whether `error` is set.
    pub has_failed: AtomicBool,
}

impl FlushState {
    /// Wakes the flush thread.
    pub fn request_flush(&self) {
        self.request.lock().requested = true;
        self.wakeup.notify_all();
    }

    /// Returns true if the flush thread has yet to take a request.
    #[cfg(feature = "test-hooks")]
    pub fn is_requested(&self) -> bool {
        self.request.lock().requested
    }

    /// Keeps the next flush from being postponed. Call it under the `positions` lock, or before writes begin.
    pub fn forbid_postponing(&self) {
        self.is_awaited.store(true, Ordering::Relaxed);
    }

    /// Records that all points in memory are frozen for a flush.
    pub fn record_freeze(&self) {
        *self.oldest_unflushed.lock() = None;
        self.wal_bytes.store(0, Ordering::Relaxed);
        self.is_awaited.store(false, Ordering::Relaxed);
    }

    /// Ends the flush thread.
    pub fn stop(&self) {
        self.request.lock().stop = true;
        self.wakeup.notify_all();
    }
}

impl EngineState {
    /// Returns true if the WAL and the data files are on one device, and neither an S3 mirror nor a cluster depends on
    /// the files. The loss of that device then costs flushed and unflushed points alike, so flushes can be rare.
    pub fn keeps_all_on_one_disk(&self) -> bool {
        self.directories.share_device
            && self.data_files.remote().is_none()
            && self.config.replication.is_none()
    }

    /// The number of tables for which a flush would write a tiny file. It takes the lock of every table.
    pub fn count_tiny_tables(&self) -> usize {
        self.tables()
            .iter()
            .filter(|table| (1..TINY_BYTES).contains(&table.read().unflushed_bytes()))
            .count()
    }
}
