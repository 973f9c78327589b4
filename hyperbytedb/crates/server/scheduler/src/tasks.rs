//! Flux tasks. Every scheduled time gets its own run, because a script's ranges are relative to `now()`.
//!
//! - `job` decides which run of a task comes next, and `waits` has the rules that hold back checks and senders.
//! - `progress` is a task's place in its schedule, and `buckets` is what it reads and writes.
//! - `alert` is what an alert remembers between its runs, and `notices` decides when it tells of trouble.
//! - `repeats` judges the runs that are made again, and `kept_sources` finds the expired points that a run needs.
//! - `runner` executes a run, and `record` stores how it ended.
//! - `senders` lets runs that send end before the node stops.
//! - `service` checks and applies the changes that clients ask for.

mod alert;
mod buckets;
mod job;
mod kept_sources;
mod notices;
mod progress;
mod record;
mod repeats;
mod runner;
mod senders;
mod service;
mod waits;

pub use job::TaskJob;
pub use notices::NoticeQuota;
pub use senders::RunningSenders;
pub use service::{CANCELED, TaskError, TaskPatch, TaskService};
