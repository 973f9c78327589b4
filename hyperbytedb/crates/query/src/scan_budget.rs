//! The scan limits of a statement, and counters of the rows and bytes it has read.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::error::QueryError;
use crate::scan_cost::ScanCost;

/// Counts the rows and bytes that executors read for a statement. Bytes are those of the decoded columns, or for files
/// that ClickHouse reads itself, those of the files.
#[derive(Debug, Default)]
pub struct ScanBudget {
    rows: AtomicU64,
    bytes: AtomicU64,
    /// The maximum number of rows of one scan.
    rows_max: Option<u64>,
    /// Set when a scan or a result exceeds the limit.
    too_much: AtomicBool,
    /// The nanoseconds that the statement waited for the client to read.
    waited_ns: AtomicU64,
    /// The start of the statement.
    began: Option<Instant>,
    sees_kept: bool,
    /// The statistics of the request, if the client asked for them.
    cost: Option<Arc<ScanCost>>,
}

impl ScanBudget {
    /// Limits each scan to `rows_max` rows; `None` means no limit.
    #[must_use]
    pub fn new(rows_max: Option<u64>) -> Self {
        Self {
            rows_max,
            began: Some(Instant::now()),
            ..Self::default()
        }
    }

    /// The start of the statement, if known.
    #[must_use]
    pub fn began(&self) -> Option<Instant> {
        self.began
    }

    /// Also adds the rows and bytes read to the statistics of the request.
    #[must_use]
    pub fn counted(self, cost: Option<Arc<ScanCost>>) -> Self {
        Self { cost, ..self }
    }

    /// The statistics of the request, if the client asked for them.
    #[must_use]
    pub fn cost(&self) -> Option<&ScanCost> {
        self.cost.as_deref()
    }

    /// The budget of a continuous query, which also reads points retained for it beyond the retention policy.
    #[must_use]
    pub fn of_kept() -> Self {
        Self {
            sees_kept: true,
            ..Self::new(None)
        }
    }

    /// Returns true if the statement reads points that are retained for continuous queries.
    #[must_use]
    pub fn sees_kept(&self) -> bool {
        self.sees_kept
    }

    /// Must be called before a scan reads and returns about `rows` rows.
    ///
    /// # Errors
    /// [`QueryError::TooLong`] if these exceed the limit. The caller must then stop.
    pub fn check(&self, rows: u64) -> Result<(), QueryError> {
        if self.rows_max.is_some_and(|limit| rows > limit) {
            self.give_up();
            return Err(QueryError::TooLong);
        }
        Ok(())
    }

    /// Marks the statement as exceeding the limit.
    pub fn give_up(&self) {
        self.too_much.store(true, Ordering::Relaxed);
    }

    #[must_use]
    pub fn is_too_much(&self) -> bool {
        self.too_much.load(Ordering::Relaxed)
    }

    /// Counts rows and bytes that were read.
    pub fn add(&self, rows: u64, bytes: u64) {
        self.rows.fetch_add(rows, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        if let Some(cost) = &self.cost {
            cost.add(rows, bytes);
        }
    }

    /// Adds time that the statement spent waiting for the client to read.
    pub fn add_wait(&self, waited: Duration) {
        let nanoseconds = u64::try_from(waited.as_nanos()).unwrap_or(u64::MAX);
        self.waited_ns.fetch_add(nanoseconds, Ordering::Relaxed);
    }

    /// The time that does not count towards the statement's deadline.
    #[must_use]
    pub fn waited(&self) -> Duration {
        Duration::from_nanos(self.waited_ns.load(Ordering::Relaxed))
    }

    #[must_use]
    pub fn rows(&self) -> u64 {
        self.rows.load(Ordering::Relaxed)
    }

    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_many_rows_are_refused_before_they_are_read() {
        let budget = ScanBudget::new(Some(10));
        assert_eq!(budget.check(10), Ok(()));
        assert!(!budget.is_too_much());
        assert_eq!(budget.check(11), Err(QueryError::TooLong));
        assert!(budget.is_too_much());
        assert_eq!(ScanBudget::new(None).check(u64::MAX), Ok(()));
    }
}
