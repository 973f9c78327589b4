//! The context of a running query: limits, cancellation and the clock.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use storage::long_work;

use crate::error::QueryError;
use crate::scan_budget::ScanBudget;

/// Decides which databases a client may list.
pub trait DatabaseAccess: fmt::Debug + Send + Sync {
    fn can_list(&self, database: &str) -> bool;
    /// Returns true if the client may also list the contents of the database.
    fn can_read(&self, database: &str) -> bool;
}

/// The limits and the environment of one running statement.
#[derive(Debug, Clone)]
pub struct QueryContext {
    /// The permissions of the client.
    pub access: Arc<dyn DatabaseAccess>,
    /// The request's `db` parameter. Statements may name other databases.
    pub database: String,
    /// The request's `rp` parameter.
    pub policy: Option<String>,
    /// The value of `now()`, in nanoseconds since 1970.
    pub now_ns: i64,
    /// The deadline, not counting the time the statement waits for its client.
    pub deadline: Option<Instant>,
    /// The maximum number of bytes that the statement's scans and operators may hold together.
    pub max_memory_bytes: usize,
    /// The maximum number of `GROUP BY time` buckets over all groups; 0 means no limit.
    pub max_buckets: usize,
    /// Set when the client disconnects or the query is killed.
    pub cancelled: Arc<AtomicBool>,
    /// Counts the rows and bytes read so far.
    pub scan_budget: Arc<ScanBudget>,
}

impl QueryContext {
    /// Fails if the deadline has passed or the query was stopped, and yields to short queries. Every long loop must
    /// call this regularly.
    ///
    /// # Errors
    /// [`QueryError::Timeout`] or [`QueryError::Killed`], or [`QueryError::ScanLimit`] in an inline attempt.
    pub fn check(&self) -> Result<(), QueryError> {
        long_work::yield_if_due();
        if self.cancelled.load(Ordering::Relaxed) {
            return Err(QueryError::Killed);
        }
        self.scan_budget.check_time()?;
        match self.time_left() {
            Some(Duration::ZERO) => Err(QueryError::Timeout),
            _ => Ok(()),
        }
    }

    /// The time left until the deadline, if there is one and the clock is running.
    #[must_use]
    pub fn time_left(&self) -> Option<Duration> {
        let deadline = self.deadline.filter(|_| !self.scan_budget.is_waiting())?;
        Some((deadline + self.scan_budget.wait_time()).saturating_duration_since(Instant::now()))
    }
}
