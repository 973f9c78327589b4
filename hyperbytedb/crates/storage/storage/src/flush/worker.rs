//! The worker that flushes memtables, and frees the keys of dropped series.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::flush::flush_all;
use crate::flush::helper_thread::run_on_helper_thread;
use crate::flush::schedule::flush_if_due;
use crate::state::EngineState;

/// The interval at which the flush thread checks age and size.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The wait after a failed flush.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Runs flushes when memory is full, points are old, a flush is requested, or the last one has failed.
pub(crate) fn flush_loop(state: &EngineState) {
    loop {
        let mut request = state.flush.request.lock();
        if !request.requested && !request.stop {
            state.flush.wakeup.wait_for(&mut request, POLL_INTERVAL);
        }
        drop(request);

        let job = state.worker_gate.begin_job();
        let is_requested = {
            let mut request = state.flush.request.lock();
            if request.stop {
                return;
            }
            std::mem::take(&mut request.requested)
        };
        let result = if is_requested {
            run_on_helper_thread("flush", || flush_all(state))
        } else {
            flush_if_due(state)
        };
        free_unused_keys(state);
        drop(job);

        if let Err(error) = result {
            tracing::error!(%error, "flush failed; the points stay in memory and in the WAL");
            let mut request = state.flush.request.lock();
            if !request.stop {
                state.flush.wakeup.wait_for(&mut request, RETRY_DELAY);
            }
        }
    }
}

/// A table that somebody holds is tried again at the next poll. Its next flush would not do, because a measurement whose
/// series have all ended is never flushed again.
fn free_unused_keys(state: &EngineState) {
    let has_unused_keys = &state.flush.has_unused_keys;
    if !has_unused_keys.swap(false, Ordering::AcqRel) {
        return;
    }

    for table in state.tables() {
        if !table.free_unused_keys() {
            has_unused_keys.store(true, Ordering::Release);
        }
    }
}
