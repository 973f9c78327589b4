//! The context of a running query: limits, cancellation and the clock.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use storage::{IndexBudget, ReadView, SeriesFilter, SeriesSet, long_work};

use crate::error::QueryError;

use crate::scan_budget::{SERIES_PER_COST_UNIT, ScanBudget};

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
        self.check_without_yielding()
    }

    /// A budget for searches in the series index that ends them when the statement must stop, or when an inline attempt
    /// has done enough. [`QueryContext::check_search`] must follow.
    #[must_use]
    pub fn index_budget(&self) -> IndexBudget {
        let max_rows = self.scan_budget.max_rows();
        let context = self.clone();
        IndexBudget::new(max_rows.map(|rows| rows.saturating_mul(SERIES_PER_COST_UNIT)))
            .with_stop(move || context.check_without_yielding().is_err())
    }

    /// Fails if a search has ended early, so that its result is incomplete.
    ///
    /// # Errors
    /// As [`QueryContext::check`].
    pub fn check_search(&self, budget: &IndexBudget) -> Result<(), QueryError> {
        if !budget.is_exhausted() {
            return Ok(());
        }
        self.check()?;
        if self.scan_budget.max_rows().is_none() {
            // The clock of a statement stands still while it waits for its client, which hides that it has run out.
            return Err(QueryError::Timeout);
        }
        self.scan_budget.mark_exceeded();
        Err(QueryError::ScanLimit)
    }

    /// The series of a view's table that match a filter.
    ///
    /// # Errors
    /// As [`QueryContext::check`].
    pub fn select_series(
        &self,
        view: &ReadView,
        filter: &SeriesFilter,
    ) -> Result<SeriesSet, QueryError> {
        let budget = self.index_budget();
        let series = view.matching_series(filter, &budget);
        self.check_search(&budget).map(|()| series)
    }

    fn check_without_yielding(&self) -> Result<(), QueryError> {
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
        let deadline = self.deadline?;
        if self.scan_budget.is_waiting() {
            return None;
        }
        Some((deadline + self.scan_budget.wait_time()).saturating_duration_since(Instant::now()))
    }
}
