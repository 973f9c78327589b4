//! Runs continuous queries over past time ranges.
//!
//! - `step` divides a backfill into steps, each of which covers one time range.
//! - `prepare` builds the statements of a step, using `target`.
//! - `job` executes one step at a time, so that a backfill never uses all of the node's resources.

mod job;
mod prepare;
mod step;
mod target;

pub use job::BackfillJob;
pub use step::scheduled_runs;
pub use target::{ranges_with_results, writable_since};
