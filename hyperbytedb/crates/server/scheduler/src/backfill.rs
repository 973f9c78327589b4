//! Runs continuous queries over past time ranges.
//!
//! - `step` divides a backfill into steps, each of which covers one time range.
//! - `prepare` builds the statements of a step, using `target`.
//! - `coverage` tells the query's ledger what has been computed.
//! - `job` executes one step at a time, so that a backfill never uses all of the node's resources.

mod coverage;
mod job;
mod prepare;
mod step;
mod target;

pub use job::BackfillJob;
pub use step::{next_step, next_step_size, scheduled_runs};
pub use target::{ranges_with_results, writable_since};
