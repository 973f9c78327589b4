//! The replication queue of one WAL, shared by the WAL reader, the pipelines and the hint log.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use parking_lot::Mutex;
use proto::{NodeId, WalId};
use tokio::sync::watch;
use tokio::time::Instant;

use super::state::ReplicationQueue;

/// How long to wait for the WAL reader to act on a rewind request.
const REWIND_TIMEOUT: Duration = Duration::from_secs(10);

/// A [`ReplicationQueue`] that notifies tasks of changes.
pub struct SharedQueue {
    pub wal_id: WalId,
    pub node_id: NodeId,
    queue: Mutex<ReplicationQueue>,
    changed: watch::Sender<u64>,
    /// The position from which the WAL reader must read the WAL again.
    pub rewind_request: watch::Sender<Option<u64>>,
    /// Whether this is the current WAL of the database, which the WAL reader follows.
    pub is_followed: bool,
    /// The position that may be acknowledged to the database, because the corresponding cursors are saved.
    pub acknowledged: AtomicU64,
    started_at: Instant,
}

impl SharedQueue {
    #[must_use]
    pub fn new(
        wal_id: WalId,
        node_id: NodeId,
        queue: ReplicationQueue,
        is_followed: bool,
    ) -> Arc<Self> {
        Arc::new(Self {
            wal_id,
            node_id,
            queue: Mutex::new(queue),
            changed: watch::Sender::new(0),
            rewind_request: watch::Sender::new(None),
            is_followed,
            acknowledged: AtomicU64::new(0),
            started_at: Instant::now(),
        })
    }

    /// Milliseconds of a monotonic clock.
    #[must_use]
    pub fn now_ms(&self) -> u64 {
        u64::try_from(self.started_at.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Reads the queue.
    pub fn read<T>(&self, reader: impl FnOnce(&ReplicationQueue) -> T) -> T {
        reader(&self.queue.lock())
    }

    /// Changes the queue and wakes all tasks that wait for a change.
    pub fn update<T>(&self, change: impl FnOnce(&mut ReplicationQueue) -> T) -> T {
        let result = change(&mut self.queue.lock());
        self.changed
            .send_modify(|counter| *counter = counter.wrapping_add(1));
        result
    }

    /// Changes the queue without waking other tasks.
    pub fn update_silently<T>(&self, change: impl FnOnce(&mut ReplicationQueue) -> T) -> T {
        change(&mut self.queue.lock())
    }

    /// Subscribes to changes.
    #[must_use]
    pub fn subscribe(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    /// Asks the WAL reader to read the WAL again from a position, and waits until it has tried.
    pub async fn rewind_to(&self, after: u64) {
        if !self.is_followed {
            return;
        }
        self.rewind_request.send_modify(|requested| {
            *requested = Some(requested.map_or(after, |requested| requested.min(after)));
        });
        let mut requests = self.rewind_request.subscribe();
        let done = requests.wait_for(Option::is_none);
        // On a timeout, carry on with the entries that are available in memory and in the hint log.
        let _timeout = tokio::time::timeout(REWIND_TIMEOUT, done).await;
    }
}
