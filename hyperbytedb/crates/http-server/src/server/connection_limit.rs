//! Limits the number of connections and closes idle ones to make room for new ones.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use ::metrics::gauge;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::activity::Activity;
use super::metrics;

/// The time to wait for idle connections to close before more of them are asked.
const PATIENCE: Duration = Duration::from_millis(100);
/// One in this many connections is asked to close at once. This avoids a scan of all connections for each new one.
const SHARE: usize = 256;

/// Permits for connections.
#[derive(Debug)]
pub struct ConnectionLimit {
    free: Arc<Semaphore>,
    connections_max: usize,
    next: AtomicU64,
    open: Mutex<HashMap<u64, Arc<Activity>>>,
}

/// A permit for one connection. It is unused until [`Permit::taken`], and released on drop.
#[derive(Debug)]
pub struct Permit {
    limit: Arc<ConnectionLimit>,
    number: u64,
    pub activity: Arc<Activity>,
    _permit: OwnedSemaphorePermit,
}

impl ConnectionLimit {
    #[must_use]
    pub fn new(connections_max: usize) -> Arc<Self> {
        Arc::new(Self {
            free: Arc::new(Semaphore::new(connections_max)),
            connections_max,
            next: AtomicU64::new(0),
            open: Mutex::new(HashMap::new()),
        })
    }

    /// Waits for a permit. If none is available, the connections that have been idle for longest are asked to close.
    /// Until one does, new connections wait in the system's accept queue.
    pub async fn permit(self: &Arc<Self>) -> Permit {
        loop {
            if let Ok(permit) = self.free.clone().try_acquire_owned() {
                return self.take(permit);
            }
            self.end_idle();
            let freed = self.free.clone().acquire_owned();
            if let Ok(Ok(permit)) = tokio::time::timeout(PATIENCE, freed).await {
                return self.take(permit);
            }
        }
    }

    fn take(self: &Arc<Self>, permit: OwnedSemaphorePermit) -> Permit {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let activity = Arc::new(Activity::new(Instant::now()));
        Permit {
            limit: self.clone(),
            number,
            activity,
            _permit: permit,
        }
    }

    /// The maximum number of connections.
    #[must_use]
    pub fn connections_max(&self) -> usize {
        self.connections_max
    }

    /// Asks the connections that have been idle for longest to close.
    pub fn end_idle(&self) {
        let open = self.open.lock();
        let mut idle: Vec<(Instant, &Arc<Activity>)> = open
            .values()
            .filter_map(|activity| Some((activity.endable_since()?, activity)))
            .collect();
        let count = (self.connections_max / SHARE).max(1).min(idle.len());
        if count < idle.len() {
            idle.select_nth_unstable_by_key(count, |(since, _)| *since);
        }
        for (_, activity) in idle.iter().take(count) {
            activity.ask_to_end();
        }
    }

    /// The number of open connections.
    #[cfg(test)]
    fn taken(&self) -> usize {
        self.open.lock().len()
    }

    /// Waits until all connections have closed.
    pub async fn emptied(&self) {
        let all = u32::try_from(self.connections_max).unwrap_or(u32::MAX);
        // The semaphore is never closed.
        let _all = self.free.acquire_many(all).await;
    }
}

impl Permit {
    /// Assigns the permit to a connection that was just accepted.
    #[must_use]
    pub fn taken(mut self) -> Self {
        self.activity = Arc::new(Activity::new(Instant::now()));
        let open = &self.limit.open;
        open.lock().insert(self.number, self.activity.clone());
        gauge!(metrics::CONNECTIONS).increment(1.0);
        self
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        // A permit that was never assigned to a connection was not counted.
        if self.limit.open.lock().remove(&self.number).is_some() {
            gauge!(metrics::CONNECTIONS).decrement(1.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_longest_idle_connection_makes_room_and_a_busy_one_does_not() {
        let limit = ConnectionLimit::new(3);
        let busy = limit.permit().await.taken();
        busy.activity.request_began(false);
        let older = limit.permit().await.taken();
        let newer = limit.permit().await.taken();
        newer.activity.request_began(false);
        newer.activity.request_ended(Instant::now() + PATIENCE);
        assert_eq!(limit.taken(), 3);
        let fourth = limit.permit();
        let ended = async {
            older.activity.end.notified().await;
            drop(older);
        };
        let (_fourth, ()) = tokio::join!(fourth, ended);
        assert!(newer.activity.endable_since().is_some());
        assert_eq!(limit.taken(), 2);
    }

    #[tokio::test]
    async fn it_is_empty_when_the_last_permit_is_back() {
        let limit = ConnectionLimit::new(2);
        let permit = limit.permit().await.taken();
        let ended = std::cell::Cell::new(false);
        let watch = async {
            limit.emptied().await;
            assert!(ended.get());
        };
        let end = async {
            tokio::task::yield_now().await;
            ended.set(true);
            drop(permit);
        };
        tokio::join!(watch, end);
    }
}
