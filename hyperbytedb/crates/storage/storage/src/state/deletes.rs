//! The queue of deletes that await index cleanup: the removal of series that have no points left.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crossbeam_channel::{Sender, bounded};
use parking_lot::{Condvar, Mutex};

use crate::catalog::record::TableName;
use crate::table::Table;
use crate::table::tombstone::DatabaseTombstone;
use crate::table::watch::WriteWatch;

/// A table that a delete matched, and the writes to it since.
pub(crate) type WatchedTable = (Arc<Table>, Arc<WriteWatch>);

/// The part of a start's cleanup that needs the bucket.
pub(crate) struct ResumedCleanup {
    pub tables: Vec<Arc<Table>>,
    /// The stored names of the other tables whose cleanup has failed.
    pub unfinished: Vec<TableName>,
    /// The tombstones that the start has found, each with the stored name of its database.
    pub tombstones: Vec<(String, Arc<DatabaseTombstone>)>,
}

pub(crate) enum Cleanup {
    /// Follows one delete.
    New {
        tombstone: Arc<DatabaseTombstone>,
        tables: Vec<WatchedTable>,
    },
    /// Follows one step of a correction.
    Removal {
        tombstones: Vec<Arc<DatabaseTombstone>>,
        tables: Vec<WatchedTable>,
    },
    /// Follows all deletes from before the start.
    Resumed(ResumedCleanup),
}

/// A delete that already hides its points, but has not cleaned up the index yet.
pub(crate) struct PendingDelete {
    pub cleanup: Cleanup,
    sequence: u64,
    /// Learns of the end, if anybody waits for it.
    reply: Sender<()>,
}

/// Passes deletes to the thread that cleans up the index, in order.
pub(crate) struct DeleteQueue {
    /// `None` ends the thread.
    queue: Sender<Option<PendingDelete>>,
    stopped: AtomicBool,
    /// The pending deletes, by their order of arrival.
    pending: Mutex<BTreeSet<u64>>,
    completed: Condvar,
}

impl DeleteQueue {
    pub fn new(queue: Sender<Option<PendingDelete>>) -> Self {
        Self {
            queue,
            stopped: AtomicBool::new(false),
            pending: Mutex::default(),
            completed: Condvar::new(),
        }
    }

    /// Schedules the index cleanup of a delete and waits for it, up to `timeout`. If the delete affects few series, the
    /// cleanup thus finishes before the client's next query. The delete has worked even if the cleanup fails, so that is
    /// only logged, and tried again.
    pub fn schedule_cleanup(
        &self,
        tombstone: Arc<DatabaseTombstone>,
        tables: Vec<WatchedTable>,
        timeout: Duration,
    ) {
        self.schedule(Cleanup::New { tombstone, tables }, timeout);
    }

    /// Schedules the index cleanup of a correction's step, and does not wait.
    pub fn schedule_after_removal(
        &self,
        tombstones: Vec<Arc<DatabaseTombstone>>,
        tables: Vec<WatchedTable>,
    ) {
        self.schedule(Cleanup::Removal { tombstones, tables }, Duration::ZERO);
    }

    /// Schedules what a start has left undone. It does not wait, because the thread is not running yet.
    pub fn schedule_resumed(&self, cleanup: ResumedCleanup) {
        self.schedule(Cleanup::Resumed(cleanup), Duration::ZERO);
    }

    fn schedule(&self, cleanup: Cleanup, timeout: Duration) {
        let (reply, outcome) = bounded(1);
        let sequence = {
            let mut pending = self.pending.lock();
            // It only has to be higher than all pending ones.
            let sequence = pending.last().map_or(0, |last| last + 1);
            pending.insert(sequence);
            sequence
        };
        let delete = PendingDelete {
            cleanup,
            sequence,
            reply,
        };
        // If the thread has exited, the engine is stopping; the cleanup then runs at the next startup.
        let _ignored = self.queue.send(Some(delete));
        let _timed_out = outcome.recv_timeout(timeout);
    }

    /// Ends the thread after the current delete.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Release);
        let _ignored = self.queue.send(None);
    }

    pub fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Acquire)
    }

    /// Records that the cleanup of a delete has ended.
    pub fn complete(&self, delete: PendingDelete) {
        self.pending.lock().remove(&delete.sequence);
        self.completed.notify_all();
        // The caller may have stopped waiting.
        let _ignored = delete.reply.send(());
    }

    /// Returns true if a delete awaits its cleanup.
    #[cfg(feature = "test-hooks")]
    pub fn has_pending(&self) -> bool {
        !self.pending.lock().is_empty()
    }

    /// Waits until all earlier deletes are cleaned up, or until `timeout` has passed.
    pub fn wait(&self, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        let mut pending = self.pending.lock();
        let Some(last) = pending.last().copied() else {
            return;
        };
        while pending.range(..=last).next().is_some() {
            if self
                .completed
                .wait_until(&mut pending, deadline)
                .timed_out()
            {
                return;
            }
        }
    }
}
