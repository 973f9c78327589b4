//! Flux tasks. Every scheduled time gets its own run, because a script's ranges are relative to `now()`.
//!
//! - `job` decides which run of a task comes next, and stores how it ended.
//! - `runner` executes a run.
//! - `service` checks and applies the changes that clients ask for.

mod job;
mod runner;
mod service;

pub use job::TaskJob;
pub use service::{CANCELED, TaskError, TaskPatch, TaskService};
