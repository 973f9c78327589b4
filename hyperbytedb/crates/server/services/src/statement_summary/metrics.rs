//! The metrics of statements.

use metrics::{Counter, Histogram, counter, histogram};

use super::entries::ExecutionOutcome;

pub const QUERIES: &str = "hyperbytedb_query_statements_total";
pub const QUERY_ERRORS: &str = "hyperbytedb_query_errors_total";
pub const QUERY_SECONDS: &str = "hyperbytedb_query_duration_seconds";
pub const QUERY_ROWS: &str = "hyperbytedb_query_rows_returned_total";
pub const QUERY_BYTES: &str = "hyperbytedb_query_bytes_read_total";

/// The metrics of one kind of statement.
#[derive(Debug)]
pub(super) struct StatementMetrics {
    statements: Counter,
    seconds: Histogram,
    rows: Counter,
    bytes: Counter,
}

impl StatementMetrics {
    pub(super) fn register(kind: &'static str) -> Self {
        Self {
            statements: counter!(QUERIES, "statement" => kind),
            seconds: histogram!(QUERY_SECONDS, "statement" => kind),
            rows: counter!(QUERY_ROWS),
            bytes: counter!(QUERY_BYTES),
        }
    }

    /// Records an executed statement.
    pub(super) fn add(&self, outcome: &ExecutionOutcome<'_>) {
        self.statements.increment(1);
        self.seconds.record(outcome.duration);
        self.rows.increment(outcome.rows);
        self.bytes.increment(outcome.bytes);
    }
}

/// Counts a failed statement, or text that does not parse as one.
pub(super) fn record_failure(kind: &'static str) {
    counter!(QUERY_ERRORS, "statement" => kind).increment(1);
}
