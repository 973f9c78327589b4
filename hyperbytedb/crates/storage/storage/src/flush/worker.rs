//! The worker that flushes memtables.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::flush::flush_all;
use crate::flush::helper_thread::run_on_helper_thread;
use crate::state::EngineState;

/// The interval at which the flush thread checks age and size.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The wait after a failed flush.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Runs flushes when memory is full, points are old, a flush is requested, or the last one has failed.
pub(crate) fn flush_loop(state: &EngineState) {
    loop {
        {
            let mut request = state.flush.request.lock();
            if !request.requested && !request.stop {
                state.flush.wakeup.wait_for(&mut request, POLL_INTERVAL);
            }
            if request.stop {
                return;
            }
            if !std::mem::take(&mut request.requested) && !is_due(state) {
                continue;
            }
        }
        if let Err(error) = run_on_helper_thread("flush", || flush_all(state)) {
            tracing::error!(%error, "flush failed; the points stay in memory and in the WAL");
            let mut request = state.flush.request.lock();
            if !request.stop {
                state.flush.wakeup.wait_for(&mut request, RETRY_DELAY);
            }
        }
    }
}

fn is_due(state: &EngineState) -> bool {
    let oldest = *state.flush.oldest_unflushed.lock();
    let has_old_points =
        oldest.is_some_and(|since| state.elapsed_since(since) >= state.config.flush_age);
    if state.flush.has_failed.load(Ordering::Relaxed) {
        // Each attempt on a full disk takes its last space for a moment, which a statement that frees space may need.
        let may_succeed = state.check_stores().is_ok() && state.disks.full_disk().is_none();
        return may_succeed || has_old_points;
    }

    has_old_points
        || state.flush.unflushed_bytes.load(Ordering::Relaxed) >= state.config.flush_bytes
}
