//! Limits the number of connections and closes idle ones to make room for new ones.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use ::metrics::gauge;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::activity::ConnectionActivity;
use super::metrics;

/// The time to wait for idle connections to close before closing more of them.
const IDLE_CLOSE_WAIT: Duration = Duration::from_millis(100);
/// Idle connections are closed in batches, to avoid scanning all connections for each new one. The batch size is the
/// connection limit divided by this number.
const IDLE_CLOSE_DIVISOR: usize = 256;

/// Permits for connections.
#[derive(Debug)]
pub struct ConnectionLimit {
    free: Arc<Semaphore>,
    connections_max: usize,
    next_id: AtomicU64,
    /// How many permits the last batch of closed connections has yet to supply.
    promised: AtomicUsize,
    open: Mutex<HashMap<u64, Arc<ConnectionActivity>>>,
}

/// A permit for one connection, released on drop. [`ConnectionPermit::activate`] assigns it to an accepted connection.
#[derive(Debug)]
pub struct ConnectionPermit {
    limit: Arc<ConnectionLimit>,
    id: u64,
    pub activity: Arc<ConnectionActivity>,
    _permit: OwnedSemaphorePermit,
}

impl ConnectionLimit {
    #[must_use]
    pub fn new(connections_max: usize) -> Arc<Self> {
        Arc::new(Self {
            free: Arc::new(Semaphore::new(connections_max)),
            connections_max,
            next_id: AtomicU64::new(0),
            promised: AtomicUsize::new(0),
            open: Mutex::new(HashMap::new()),
        })
    }

    /// Waits for a permit. If none is available, the longest-idle connections are asked to close.
    /// Until one does, new connections wait in the system's accept queue.
    pub async fn acquire(self: &Arc<Self>) -> ConnectionPermit {
        loop {
            if let Ok(permit) = self.free.clone().try_acquire_owned() {
                return self.new_permit(permit);
            }
            // On a busy machine, a batch closes one by one. Asking another batch for each new connection would close all.
            if self.promised.load(Ordering::Relaxed) == 0 {
                self.close_idle();
            }
            let freed = self.free.clone().acquire_owned();
            if let Ok(Ok(permit)) = tokio::time::timeout(IDLE_CLOSE_WAIT, freed).await {
                return self.new_permit(permit);
            }
            self.promised.store(0, Ordering::Relaxed);
        }
    }

    fn new_permit(self: &Arc<Self>, permit: OwnedSemaphorePermit) -> ConnectionPermit {
        self.promised
            .update(Ordering::Relaxed, Ordering::Relaxed, |count| {
                count.saturating_sub(1)
            });
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let activity = Arc::new(ConnectionActivity::new(Instant::now()));
        ConnectionPermit {
            limit: self.clone(),
            id,
            activity,
            _permit: permit,
        }
    }

    /// Asks the longest-idle connections to close.
    pub fn close_idle(&self) {
        let open = self.open.lock();
        let now = Instant::now();
        let mut idle: Vec<(Instant, &Arc<ConnectionActivity>)> = open
            .values()
            .filter(|activity| !activity.is_new(now))
            .filter_map(|activity| Some((activity.closable_since()?, activity)))
            .collect();
        let count = (self.connections_max / IDLE_CLOSE_DIVISOR)
            .max(1)
            .min(idle.len());
        if count < idle.len() {
            idle.select_nth_unstable_by_key(count, |(since, _)| *since);
        }
        for (_, activity) in idle.iter().take(count) {
            activity.request_close();
        }
        self.promised.store(count, Ordering::Relaxed);
    }

    /// The number of open connections.
    #[cfg(test)]
    fn open_count(&self) -> usize {
        self.open.lock().len()
    }

    /// Waits until all connections have closed.
    pub async fn wait_until_empty(&self) {
        let permit_count = u32::try_from(self.connections_max).unwrap_or(u32::MAX);
        // The semaphore is never closed.
        let _permits = self.free.acquire_many(permit_count).await;
    }
}

impl ConnectionPermit {
    /// Assigns the permit to a connection that was just accepted.
    #[must_use]
    pub fn activate(mut self) -> Self {
        self.activity = Arc::new(ConnectionActivity::new(Instant::now()));
        let open = &self.limit.open;
        open.lock().insert(self.id, self.activity.clone());
        gauge!(metrics::CONNECTIONS).increment(1.0);
        self
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        // A permit that was never assigned to a connection was not counted.
        if self.limit.open.lock().remove(&self.id).is_some() {
            gauge!(metrics::CONNECTIONS).decrement(1.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::activity::RequestKind;

    /// The clock stands still unless all tasks wait, so no wait for a permit times out.
    #[tokio::test(start_paused = true)]
    async fn no_further_batch_is_closed_while_the_last_one_closes_one_by_one() {
        const BATCH: usize = 4;
        let limit = ConnectionLimit::new(BATCH * IDLE_CLOSE_DIVISOR);
        let mut open = Vec::new();
        for _ in 0..BATCH * IDLE_CLOSE_DIVISOR {
            let connection = limit.acquire().await.activate();
            connection.activity.begin_request(RequestKind::Other);
            connection.activity.end_request(Instant::now());
            open.push(connection);
        }
        let is_asked =
            |connection: &ConnectionPermit| connection.activity.closable_since().is_none();

        let mut accepted = Vec::new();
        for _ in 0..BATCH {
            let close_one =
                async { drop(open.swap_remove(open.iter().position(is_asked).unwrap())) };
            accepted.push(tokio::join!(biased; limit.acquire(), close_one).0);
        }

        assert_eq!(
            open.iter()
                .filter(|connection| is_asked(connection))
                .count(),
            0
        );
    }

    #[tokio::test]
    async fn longest_idle_connection_is_closed_when_the_limit_is_reached() {
        let limit = ConnectionLimit::new(3);
        let busy = limit.acquire().await.activate();
        busy.activity.begin_request(RequestKind::Other);
        let older = limit.acquire().await.activate();
        older.activity.begin_request(RequestKind::Other);
        older.activity.end_request(Instant::now());
        let newer = limit.acquire().await.activate();
        newer.activity.begin_request(RequestKind::Other);
        newer.activity.end_request(Instant::now() + IDLE_CLOSE_WAIT);
        assert_eq!(limit.open_count(), 3);
        let fourth = limit.acquire();
        let close_older = async {
            older.activity.close_signal.notified().await;
            drop(older);
        };
        let (_fourth, ()) = tokio::join!(fourth, close_older);
        assert!(newer.activity.closable_since().is_some());
        assert_eq!(limit.open_count(), 2);
    }

    #[tokio::test]
    async fn wait_until_empty_waits_for_last_permit() {
        let limit = ConnectionLimit::new(2);
        let permit = limit.acquire().await.activate();
        let is_released = std::cell::Cell::new(false);
        let waiter = async {
            limit.wait_until_empty().await;
            assert!(is_released.get());
        };
        let release = async {
            tokio::task::yield_now().await;
            is_released.set(true);
            drop(permit);
        };
        tokio::join!(waiter, release);
    }
}
