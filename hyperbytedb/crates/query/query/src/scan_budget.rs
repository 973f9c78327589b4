//! The scan limits of a statement, and counters of the rows and bytes it has read.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use crate::error::QueryError;
use crate::scan_stats::ScanStats;

/// The number of series that can be checked against a filter per cost unit.
pub const SERIES_PER_COST_UNIT: u64 = 16;

/// The intervals that a continuous query computes again, although points before them may have expired since.
#[derive(Debug, Clone, Default)]
pub struct RepeatedTimes(Arc<[Range<i64>]>);

impl RepeatedTimes {
    /// The ranges must be sorted and disjoint.
    #[must_use]
    pub fn new(ranges: impl IntoIterator<Item = Range<i64>>) -> Self {
        Self(ranges.into_iter().collect())
    }

    #[must_use]
    pub fn contains(&self, time: i64) -> bool {
        let index = self.0.partition_point(|range| range.end <= time);
        self.0.get(index).is_some_and(|range| range.contains(&time))
    }
}

/// Counts the rows and bytes that are read for a statement. The byte count is the size of the decoded columns.
#[derive(Debug, Default)]
pub struct ScanBudget {
    rows: AtomicU64,
    bytes: AtomicU64,
    summarized_rows: AtomicU64,
    /// The memory that the statement's scans and operators hold. Only `memory_budget` changes it.
    pub(crate) reserved_bytes: AtomicUsize,
    /// The memory of the finished groups that are being returned. Only `memory_budget` changes it.
    pub(crate) result_bytes: AtomicUsize,
    /// The maximum number of rows of one scan.
    max_rows: Option<u64>,
    /// When an inline attempt must give up. Rows do not bound the time: `fill()` makes many rows of few.
    inline_deadline: Option<Instant>,
    /// Set when a scan or a result exceeds the limit.
    exceeded: AtomicBool,
    /// The nanoseconds that the statement waited for the client to read.
    waited_ns: AtomicU64,
    /// Set during [`ScanBudget::exclude_wait`].
    is_waiting: AtomicBool,
    /// The start of the statement.
    start: Option<Instant>,
    is_continuous: bool,
    reads_expired: bool,
    /// Set when a continuous query leaves out a result that does not fit its type.
    has_omitted_results: AtomicBool,
    repeated_times: RepeatedTimes,
    /// The statistics of the request, if the client requested them.
    stats: Option<Arc<ScanStats>>,
}

impl ScanBudget {
    /// Limits each scan to `max_rows` rows; `None` means no limit.
    #[must_use]
    pub fn new(max_rows: Option<u64>) -> Self {
        Self {
            max_rows,
            start: Some(Instant::now()),
            ..Self::default()
        }
    }

    /// Also limits the time; `None` means no limit.
    #[must_use]
    pub fn with_inline_deadline(self, inline_deadline: Option<Instant>) -> Self {
        Self {
            inline_deadline,
            ..self
        }
    }

    /// # Errors
    /// [`QueryError::ScanLimit`] if an inline attempt has used up its time. The caller must then stop.
    pub fn check_time(&self) -> Result<(), QueryError> {
        if self
            .inline_deadline
            .is_some_and(|end| Instant::now() >= end)
        {
            self.mark_exceeded();
            return Err(QueryError::ScanLimit);
        }
        Ok(())
    }

    /// The start of the statement, if known.
    #[must_use]
    pub fn start(&self) -> Option<Instant> {
        self.start
    }

    /// Also adds the rows and bytes read to the statistics of the request.
    #[must_use]
    pub fn with_stats(self, stats: Option<Arc<ScanStats>>) -> Self {
        Self { stats, ..self }
    }

    /// The statistics of the request, if the client requested them.
    #[must_use]
    pub fn stats(&self) -> Option<&ScanStats> {
        self.stats.as_deref()
    }

    /// Creates the budget of a continuous query. Such a query also reads expired points that were retained for it.
    #[must_use]
    pub fn for_continuous_query(repeated_times: RepeatedTimes) -> Self {
        Self {
            is_continuous: true,
            reads_expired: true,
            repeated_times,
            ..Self::new(None)
        }
    }

    #[must_use]
    pub fn with_expired(self, reads_expired: bool) -> Self {
        Self {
            reads_expired,
            ..self
        }
    }

    /// Returns true if the statement also reads expired points that are retained for jobs.
    #[must_use]
    pub fn reads_expired(&self) -> bool {
        self.reads_expired
    }

    /// Reports a result that does not fit its type. A continuous query goes on without it, or one counter would stop the
    /// roll-ups of all others.
    ///
    /// # Errors
    /// `error`, for any other statement.
    pub fn report_overflow(&self, error: QueryError) -> Result<(), QueryError> {
        if !self.is_continuous {
            return Err(error);
        }
        self.has_omitted_results.store(true, Ordering::Relaxed);
        Ok(())
    }

    #[must_use]
    pub fn has_omitted_results(&self) -> bool {
        self.has_omitted_results.load(Ordering::Relaxed)
    }

    /// The times in which the statement must not take a missing earlier reading for the start of a meter. Only
    /// continuous queries have any.
    #[must_use]
    pub fn repeated_times(&self) -> &RepeatedTimes {
        &self.repeated_times
    }

    /// The maximum number of rows of one scan; `None` for no limit.
    #[must_use]
    pub fn max_rows(&self) -> Option<u64> {
        self.max_rows
    }

    /// Must be called before a scan reads and returns about `rows` rows.
    ///
    /// # Errors
    /// [`QueryError::ScanLimit`] if these exceed the limit. The caller must then stop.
    pub fn check(&self, rows: u64) -> Result<(), QueryError> {
        if self.max_rows.is_some_and(|limit| rows > limit) {
            self.mark_exceeded();
            return Err(QueryError::ScanLimit);
        }
        Ok(())
    }

    /// Marks the statement as exceeding the limit.
    pub fn mark_exceeded(&self) {
        self.exceeded.store(true, Ordering::Relaxed);
    }

    #[must_use]
    pub fn is_exceeded(&self) -> bool {
        self.exceeded.load(Ordering::Relaxed)
    }

    /// Counts rows and bytes that were read.
    pub fn add(&self, rows: u64, bytes: u64) {
        self.rows.fetch_add(rows, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        if let Some(stats) = &self.stats {
            stats.add(rows, bytes);
        }
    }

    /// Counts rows that were not read, because summaries stood in for them.
    pub fn add_summarized_rows(&self, rows: u64) {
        self.summarized_rows.fetch_add(rows, Ordering::Relaxed);
    }

    #[must_use]
    pub fn summarized_rows(&self) -> u64 {
        self.summarized_rows.load(Ordering::Relaxed)
    }

    /// Adds time that the statement spent waiting for the client to read.
    pub fn add_wait(&self, duration: Duration) {
        let nanoseconds = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        self.waited_ns.fetch_add(nanoseconds, Ordering::Relaxed);
    }

    /// Stops the statement's clock while `wait` runs, for a statement whose other threads go on checking its deadline.
    pub fn exclude_wait<T>(&self, wait: impl FnOnce() -> T) -> T {
        self.is_waiting.store(true, Ordering::Release);
        let started = Instant::now();
        let result = wait();
        self.add_wait(started.elapsed());
        self.is_waiting.store(false, Ordering::Release);
        result
    }

    #[must_use]
    pub fn is_waiting(&self) -> bool {
        self.is_waiting.load(Ordering::Acquire)
    }

    /// The time that does not count towards the statement's deadline.
    #[must_use]
    pub fn wait_time(&self) -> Duration {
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
    fn scan_over_the_row_limit_is_rejected() {
        let budget = ScanBudget::new(Some(10));
        assert_eq!(budget.check(10), Ok(()));
        assert!(!budget.is_exceeded());
        assert_eq!(budget.check(11), Err(QueryError::ScanLimit));
        assert!(budget.is_exceeded());
        assert_eq!(ScanBudget::new(None).check(u64::MAX), Ok(()));
    }
}
