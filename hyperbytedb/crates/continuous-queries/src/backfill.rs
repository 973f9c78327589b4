//! Runs continuous queries over past time ranges.
//!
//! - `step` divides a backfill into steps, each of which covers one time range.
//! - `prepare` builds the statements of a step, using `target`.
//! - `worker` executes one step at a time, so that a backfill never uses all of the node's resources.

mod prepare;
mod step;
mod target;
mod worker;

pub use worker::BackfillWorker;
