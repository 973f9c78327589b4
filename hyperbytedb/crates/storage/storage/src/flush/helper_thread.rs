//! Runs the work of a long-lived thread on a short-lived one.
//!
//! The allocator keeps a reserve for each thread, and what other threads free of that thread's memory, until the thread
//! allocates again or ends. An idle worker would hold 10 to 20 MiB indefinitely.

use std::panic::resume_unwind;

use crate::worker::run_isolated;

/// Runs `work` on a new thread and waits for it. A panic continues in the caller, which also does the work itself if
/// no thread can be started.
pub(super) fn run_on_helper_thread<T: Send>(name: &'static str, work: impl Fn() -> T + Sync) -> T {
    match run_isolated(name, false, &work) {
        Ok(result) => result.unwrap_or_else(|panic| resume_unwind(panic)),
        Err(_) => work(),
    }
}
