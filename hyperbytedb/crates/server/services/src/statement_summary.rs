//! The statement summary: execution counts, durations and errors of each statement, listed by `GET /api/v1/statements`,
//! and the log of slow statements.
//!
//! Statements that differ only in their literals share an entry: the key consists of the database and a digest of the
//! normalised text. Passwords never reach the summary, and text that does not parse as a statement is not kept at all.

mod digest;
mod entries;
mod list;
pub mod metrics;
mod tracker;

pub use digest::StatementDigest;
pub use entries::{ExecutionOutcome, SummaryEntries, SummaryEntry};
pub use list::{SortKey, SummaryRequest, UnknownSortKey};
pub use tracker::{StatementRecorder, StatementText, StatementTracker};
