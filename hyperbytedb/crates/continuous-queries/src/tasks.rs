//! Flux tasks. They run on the node that runs continuous queries, with the same settings.
//!
//! - `option` reads and rewrites a script's `option task`.
//! - `times` computes the times of a schedule.
//! - `plan` decides which runs start now.
//! - `worker` executes the runs, and stores how they ended.
//! - `service` checks and applies the changes that clients ask for.

mod option;
mod plan;
mod service;
mod times;
mod worker;

pub use option::{OptionError, OptionPatch, format_offset};
pub use plan::{last_error, next_run_ns};
pub use service::{TaskError, TaskPatch, TaskService};
pub use worker::TaskWorker;
