//! The worker that removes expired and deleted files.

use std::time::Duration;

use crate::orphans;
use crate::retention::expire::must_waive_holds;
use crate::retention::{RemovalScope, expire};
use crate::state::EngineState;

/// The minimum interval between two unrequested checks.
const MIN_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Orphans that are copies must give way soon if the disk fills up.
const ORPHAN_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The interval between two checks of the disks during a hold.
const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// The maximum wait after an error that may pass.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// Removes files until it is stopped. It runs when a file expires, when a policy changes, when a delete hides all the
/// points of a file, when a hold ends or is waived, and at regular intervals.
pub(crate) fn retention_loop(state: &EngineState) {
    let signal = &state.retention.signal;
    let scope = if state.config.retention.enabled {
        RemovalScope::DeletedOrExpired
    } else {
        RemovalScope::Deleted
    };
    while !signal.is_stopped() {
        let job = state.worker_gate.begin_job();
        let generation = signal.begin_poll();
        let mut interval = state.config.retention.interval;
        // Runs even if nothing can expire, because the next start needs a recent clock reading to compare with.
        state.check_clock();
        // Read before the pass, during which the hold may end.
        let hold_end = state.expiry_holds.next_end();
        let (expired, result) = expire(state, scope);
        if let Err(error) = result {
            tracing::error!(%error,
                "cannot remove all expired or deleted data; will retry");
            if error.may_pass() {
                interval = interval.min(RETRY_DELAY);
            }
        }
        orphans::expire(state);
        if !state.inventory.orphans.lock().copies.is_empty() {
            interval = interval.min(ORPHAN_CHECK_INTERVAL);
        }
        drop(job);

        let now_ns = state.clock.now_ns();
        let remaining_ns = expired
            .next_expiry_ns
            .map(|next| next.saturating_sub(now_ns));
        let wait = remaining_ns.map_or(interval, |ns| {
            let delay = Duration::from_nanos(u64::try_from(ns).unwrap_or(0));
            delay.clamp(MIN_CHECK_INTERVAL, interval.max(MIN_CHECK_INTERVAL))
        });

        if let Some(end) = hold_end {
            let until_end = end.saturating_duration_since(state.monotonic.now());
            wait_and_watch_disks(state, generation, wait.min(until_end));
        } else {
            signal.wait(generation, wait);
        }
    }
}

/// Waits for the worker's signal or for `timeout`, but only until a disk becomes short or ceases to be.
fn wait_and_watch_disks(state: &EngineState, generation: u64, timeout: Duration) {
    let signal = &state.retention.signal;
    let were_waived = state.expiry_holds.are_waived();

    let mut remaining = timeout;
    while !remaining.is_zero() {
        let step = remaining.min(DISK_CHECK_INTERVAL);
        signal.wait(generation, step);
        remaining -= step;

        let is_woken = signal.is_stopped() || signal.generation() != generation;
        if is_woken || must_waive_holds(state) != were_waived {
            return;
        }
    }
}
