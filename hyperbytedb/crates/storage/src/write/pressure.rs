//! Back-pressure: writes wait for memory while flushes free it.

use std::sync::atomic::Ordering;

use crate::state::EngineState;

/// Waits until flushes have freed memory, at most for `write_wait`. Returns true if enough is free.
pub(crate) async fn wait_for_room(state: &EngineState) -> bool {
    let began = state.monotonic.now();
    loop {
        let flushed = state.flush.done.notified();
        let bytes = state.flush.unflushed_bytes.load(Ordering::Relaxed);
        if bytes < state.config.cache_bytes_max {
            return true;
        }
        state.demand_flush();
        let left = state.config.write_wait.saturating_sub(state.since(began));
        if left.is_zero() || tokio::time::timeout(left, flushed).await.is_err() {
            return state.flush.unflushed_bytes.load(Ordering::Relaxed)
                < state.config.cache_bytes_max;
        }
    }
}
