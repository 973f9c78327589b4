//! Limits how many requests execute concurrently. The others wait for a permit.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use query::error::QueryError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::monitor::metrics::QueryLoad;

/// Admits the requests of this process. Cheap to clone.
#[derive(Debug, Clone)]
pub struct AdmissionControl {
    permits: Arc<Semaphore>,
    limit: usize,
    /// The longest time that a request waits for a permit.
    timeout: Option<Duration>,
    waiting: Arc<AtomicUsize>,
    is_memory_low: Arc<AtomicBool>,
}

/// A permit to execute. It is released while the request waits for its client.
#[derive(Debug)]
pub struct QueryPermit {
    admission: AdmissionControl,
    permit: Option<OwnedSemaphorePermit>,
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
            self.admission.waiting.fetch_add(1, Ordering::Relaxed);
            let _waiting = WaitingGuard(&self.admission.waiting);
            // The semaphore is never closed.
            self.permit = self.admission.permits.clone().acquire_owned().await.ok();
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
            permits: Arc::new(Semaphore::new(limit)),
            limit,
            timeout,
            waiting: Arc::default(),
            is_memory_low: Arc::default(),
        }
    }

    pub fn set_memory_low(&self, is_low: bool) {
        self.is_memory_low.store(is_low, Ordering::Relaxed);
    }

    /// Waits for a permit, which is released when the returned guard is dropped.
    ///
    /// # Errors
    /// When the wait takes too long.
    pub async fn admit(&self) -> Result<QueryPermit, QueryError> {
        Ok(QueryPermit {
            permit: Some(self.permit().await?),
            admission: self.clone(),
        })
    }

    async fn permit(&self) -> Result<OwnedSemaphorePermit, QueryError> {
        if let Ok(permit) = self.permits.clone().try_acquire_owned() {
            return Ok(permit);
        }
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let _waiting = WaitingGuard(&self.waiting);
        let permit = self.permits.clone().acquire_owned();
        let permit = match self.timeout {
            Some(limit) => tokio::time::timeout(limit, permit)
                .await
                .map_err(|_| QueryError::Timeout)?,
            None => permit.await,
        };
        permit.map_err(|_| QueryError::Killed)
    }

    /// The current numbers of running and waiting requests.
    #[must_use]
    pub fn load(&self) -> QueryLoad {
        QueryLoad {
            running: self.limit.saturating_sub(self.permits.available_permits()),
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
