//! Limits how many requests execute concurrently. The others wait for a permit.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use auth::{FairSlots, Identity, Slot, SlotShare};
use query::error::QueryError;

use crate::monitor::metrics::QueryLoad;

/// Admits the requests of this process. Cheap to clone.
#[derive(Debug, Clone)]
pub struct AdmissionControl {
    permits: Arc<FairSlots>,
    limit: usize,
    /// The longest time that [`AdmissionControl::admit`] waits.
    timeout: Option<Duration>,
    waiting: Arc<AtomicUsize>,
    is_memory_low: Arc<AtomicBool>,
}

/// A permit to execute. It is released while the request waits for its client.
#[derive(Debug)]
pub struct QueryPermit {
    admission: AdmissionControl,
    share: SlotShare,
    permit: Option<Slot>,
}

impl QueryPermit {
    /// Releases the permit for now, unless memory is low. A paused request keeps its memory, so the next one would add
    /// to it.
    pub fn pause(&mut self) {
        if !self.admission.is_memory_low.load(Ordering::Relaxed) {
            self.permit = None;
        }
    }

    /// Returns true if this request has its permit while others wait for one.
    pub fn blocks_others(&self) -> bool {
        self.permit.is_some() && self.admission.waiting.load(Ordering::Relaxed) > 0
    }

    /// Waits for a permit again; returns at once if it was not released.
    pub async fn resume(&mut self) {
        if self.permit.is_none() {
            self.permit = self.share.try_acquire();
        }
        if self.permit.is_none() {
            self.admission.waiting.fetch_add(1, Ordering::Relaxed);
            let _waiting = WaitingGuard(&self.admission.waiting);
            self.permit = Some(self.share.acquire().await);
        }
    }
}

/// Counts a waiting request.
struct WaitingGuard<'a>(&'a AtomicUsize);

impl Drop for WaitingGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl AdmissionControl {
    /// Allows `limit` concurrent requests, at least one.
    #[must_use]
    pub fn new(limit: usize, timeout: Option<Duration>) -> Self {
        let limit = limit.max(1);
        Self {
            permits: Arc::new(FairSlots::new(limit)),
            limit,
            timeout,
            waiting: Arc::default(),
            is_memory_low: Arc::default(),
        }
    }

    pub fn set_memory_low(&self, is_low: bool) {
        self.is_memory_low.store(is_low, Ordering::Relaxed);
    }

    /// Waits for a permit for work outside the read service. It is released when the returned guard is dropped.
    ///
    /// # Errors
    /// When the wait takes too long.
    pub async fn admit(&self) -> Result<QueryPermit, QueryError> {
        let permit = self.admit_user(&Identity::Server);
        match self.timeout {
            Some(limit) => tokio::time::timeout(limit, permit)
                .await
                .map_err(|_| QueryError::Timeout),
            None => Ok(permit.await),
        }
    }

    /// Waits for a permit within the share of a user.
    pub async fn admit_user(&self, user: &Identity) -> QueryPermit {
        let mut permit = QueryPermit {
            admission: self.clone(),
            share: self.permits.share(user),
            permit: None,
        };
        permit.resume().await;
        permit
    }

    /// The current numbers of running and waiting requests.
    #[must_use]
    pub fn load(&self) -> QueryLoad {
        QueryLoad {
            running: self.limit.saturating_sub(self.permits.available()),
            running_max: self.limit,
            waiting: self.waiting.load(Ordering::Relaxed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn waiting_request_is_counted_until_timeout() {
        let admission = AdmissionControl::new(1, Some(Duration::from_millis(1)));
        let load = |running, waiting| QueryLoad {
            running,
            running_max: 1,
            waiting,
        };
        let first = admission.admit().await.unwrap();
        assert_eq!(admission.load(), load(1, 0));
        let (second, load_while_waiting) =
            tokio::join!(admission.admit(), async { admission.load() });
        assert_eq!(load_while_waiting, load(1, 1));
        assert_eq!(second.unwrap_err(), QueryError::Timeout);
        drop(first);
        assert_eq!(admission.load(), load(0, 0));
        assert!(admission.admit().await.is_ok());
    }
}
