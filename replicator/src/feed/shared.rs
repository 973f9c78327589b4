//! The replication queue of one WAL, shared by the WAL reader, the pipelines and the hint log.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use parking_lot::Mutex;
use proto::{LogId, NodeId};
use tokio::sync::watch;
use tokio::time::Instant;

use super::state::Feed;

/// Longest wait for the WAL reader to read the WAL again.
const REWIND_LIMIT: Duration = Duration::from_secs(10);

/// A [`Feed`] that notifies tasks of changes.
pub struct SharedFeed {
    pub log: LogId,
    pub node: NodeId,
    feed: Mutex<Feed>,
    changed: watch::Sender<u64>,
    /// The position from which the WAL reader must read the WAL again.
    pub rewind: watch::Sender<Option<u64>>,
    /// Whether this is the current WAL of the database, which the WAL reader follows.
    pub is_followed: bool,
    /// The position that may be acknowledged, because the cursors for it are saved.
    pub acknowledged: AtomicU64,
    began: Instant,
}

impl SharedFeed {
    #[must_use]
    pub fn new(log: LogId, node: NodeId, feed: Feed, is_followed: bool) -> Arc<Self> {
        Arc::new(Self {
            log,
            node,
            feed: Mutex::new(feed),
            changed: watch::Sender::new(0),
            rewind: watch::Sender::new(None),
            is_followed,
            acknowledged: AtomicU64::new(0),
            began: Instant::now(),
        })
    }

    /// Milliseconds of a monotonic clock.
    #[must_use]
    pub fn now_ms(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Reads the queue.
    pub fn read<T>(&self, look: impl FnOnce(&Feed) -> T) -> T {
        look(&self.feed.lock())
    }

    /// Changes the queue and wakes all tasks that wait for a change.
    pub fn change<T>(&self, change: impl FnOnce(&mut Feed) -> T) -> T {
        let result = change(&mut self.feed.lock());
        self.changed
            .send_modify(|number| *number = number.wrapping_add(1));
        result
    }

    /// Changes the queue without waking other tasks.
    pub fn take<T>(&self, change: impl FnOnce(&mut Feed) -> T) -> T {
        change(&mut self.feed.lock())
    }

    /// Subscribes to changes.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    /// Asks the WAL reader to read the WAL again from a position, and waits until it has tried.
    pub async fn rewind_to(&self, after: u64) {
        if !self.is_followed {
            return;
        }
        self.rewind.send_modify(|wanted| {
            *wanted = Some(wanted.map_or(after, |wanted| wanted.min(after)));
        });
        let mut wanted = self.rewind.subscribe();
        let done = wanted.wait_for(Option::is_none);
        // After a timeout, entries from memory and from the hint log are sent anyway.
        let _over = tokio::time::timeout(REWIND_LIMIT, done).await;
    }
}
