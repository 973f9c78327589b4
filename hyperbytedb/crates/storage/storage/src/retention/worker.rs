//! The worker that removes expired and deleted files.

use std::time::Duration;

use crate::orphans;
use crate::retention::{RemovalScope, expire};
use crate::state::EngineState;

/// The minimum interval between two unrequested checks.
const MIN_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Orphans that are copies must give way soon if the disk fills up.
const ORPHAN_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The maximum wait after an error that may pass.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// Removes files until it is stopped. It runs when a file expires, when a policy changes, when a delete hides all the
/// points of a file, and at regular intervals.
pub(crate) fn retention_loop(state: &EngineState) {
    let signal = &state.retention.signal;
    let scope = if state.config.retention.enabled {
        RemovalScope::DeletedOrExpired
    } else {
        RemovalScope::Deleted
    };
    while !signal.is_stopped() {
        let generation = signal.generation();
        let mut interval = state.config.retention.interval;
        // Runs even if nothing can expire, because the next start needs a recent clock reading to compare with.
        state.check_clock();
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
        let now_ns = state.clock.now_ns();
        let remaining_ns = expired
            .next_expiry_ns
            .map(|next| next.saturating_sub(now_ns));
        let wait = remaining_ns.map_or(interval, |ns| {
            let delay = Duration::from_nanos(u64::try_from(ns).unwrap_or(0));
            delay.clamp(MIN_CHECK_INTERVAL, interval.max(MIN_CHECK_INTERVAL))
        });
        signal.wait(generation, wait);
    }
}
