//! Deletes whose series without points are still in the index.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crossbeam_channel::{Sender, bounded};
use parking_lot::{Condvar, Mutex};

use crate::error::Result;
use crate::table::Table;
use crate::table::tombstone::DatabaseTombstone;
use crate::table::watch::Watch;

/// A table that a delete matched, and the writes to it since.
pub(crate) type Watched = (Arc<Table>, Arc<Watch>);

/// A delete that already hides its points, but has not cleaned up the index yet.
pub(crate) struct Unsettled {
    pub stone: Arc<DatabaseTombstone>,
    pub tables: Vec<Watched>,
    ticket: u64,
    /// Receives the result, if anybody waits for it.
    done: Sender<Result<()>>,
}

/// Passes deletes to the thread that cleans up the index, in order.
pub(crate) struct Deletes {
    /// `None` ends the thread.
    queue: Sender<Option<Unsettled>>,
    stopped: AtomicBool,
    /// The pending deletes, by their order of arrival.
    unsettled: Mutex<BTreeSet<u64>>,
    settled: Condvar,
}

impl Deletes {
    pub fn new(queue: Sender<Option<Unsettled>>) -> Self {
        Self {
            queue,
            stopped: AtomicBool::new(false),
            unsettled: Mutex::default(),
            settled: Condvar::new(),
        }
    }

    /// Schedules the index cleanup of a delete, and waits for it for a limited time: with few series it is complete
    /// before anybody can query them.
    ///
    /// # Errors
    /// When a file is corrupt or the catalog cannot be written.
    pub fn settle(
        &self,
        stone: Arc<DatabaseTombstone>,
        tables: Vec<Watched>,
        wait: Duration,
    ) -> Result<()> {
        let (done, outcome) = bounded(1);
        let ticket = {
            let mut unsettled = self.unsettled.lock();
            // It only has to be higher than all pending ones.
            let ticket = unsettled.last().map_or(0, |last| last + 1);
            unsettled.insert(ticket);
            ticket
        };
        let unsettled = Unsettled {
            stone,
            tables,
            ticket,
            done,
        };
        // Without the thread the engine is stopping, and the next start does the cleanup.
        let _stopped = self.queue.send(Some(unsettled));
        outcome.recv_timeout(wait).unwrap_or(Ok(()))
    }

    /// Ends the thread after the current delete.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Release);
        let _ended = self.queue.send(None);
    }

    pub fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Acquire)
    }

    /// Records the result of a delete.
    pub fn note(&self, unsettled: Unsettled, outcome: Result<()>) {
        self.unsettled.lock().remove(&unsettled.ticket);
        self.settled.notify_all();
        // If the caller no longer waits, an error is in the log.
        let _gone = unsettled.done.send(outcome);
    }

    /// Waits until all earlier deletes are cleaned up, or until `most` has passed.
    pub fn wait(&self, most: Duration) {
        let until = Instant::now() + most;
        let mut unsettled = self.unsettled.lock();
        let Some(last) = unsettled.last().copied() else {
            return;
        };
        while unsettled.range(..=last).next().is_some() {
            if self.settled.wait_until(&mut unsettled, until).timed_out() {
                return;
            }
        }
    }
}
