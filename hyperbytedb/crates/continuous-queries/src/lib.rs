//! Continuous queries, and Flux tasks.
//!
//! - [`schedule`] decides when a query runs and over which time range.
//! - `order` decides which queries wait for others.
//! - `plan` decides which runs are due now.
//! - `queries` tracks the state of each query.
//! - `worker` starts the runs, and `runner` executes each one.
//! - `late_points` repeats runs that have missed points of other nodes.
//! - `sources` inspects the tables that queries read.
//! - `backfill` computes past time ranges.
//! - `join` decides whether runs may share a statement, and `batches` builds the statements.
//! - [`tasks`] checks, schedules and runs tasks.

mod backfill;
mod batches;
mod definition;
mod join;
mod late_points;
mod list;
mod order;
mod pattern;
mod plan;
mod queries;
mod runner;
pub mod schedule;
mod sources;
pub mod tasks;
mod worker;

pub use backfill::BackfillWorker;
pub use list::ContinuousQueryList;
pub use queries::QueryRegistry;
pub use worker::{ContinuousQuerySettings, ContinuousQueryWorker};
