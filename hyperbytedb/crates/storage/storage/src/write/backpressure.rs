//! Back-pressure: writes wait for memory while flushes free it.

use std::sync::atomic::Ordering;

use crate::error::{Result, StorageError};
use crate::flush_plan::full_disk;
use crate::state::EngineState;

/// What waits for capacity.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Waiter {
    /// A write of a client, or one that a peer replicates.
    Write,
    /// Rows that anti-entropy has fetched, or a step of a correction. They come again, so they do not count as a rejected
    /// write.
    Repair,
}

/// Waits until the memtables and the disks can take another write.
///
/// # Errors
/// When a disk is nearly full, the WAL or the catalog has failed, or the memtables are still full after `write_timeout`.
pub(crate) async fn wait_for_capacity(state: &EngineState, waiter: Waiter) -> Result<()> {
    check_disks(state)?;

    // The wait is rare. It is boxed, so that it does not enlarge the future of every write.
    if has_memory(state) || Box::pin(wait_for_memory(state)).await {
        return Ok(());
    }
    if waiter == Waiter::Write {
        crate::metrics::record_rejected_write();
    }
    // The disk may have filled up since it was measured. Then it is the cause, and the flush cannot catch up.
    Err(match state.disks.check_now() {
        Some(full_disk) => full_disk.into(),
        None => StorageError::WriteBufferFull {
            bytes: state.flush.unflushed_bytes.load(Ordering::Relaxed),
            limit: state.config.cache_bytes_max,
        },
    })
}

/// # Errors
/// When a disk is nearly full, or the WAL or the catalog has failed.
pub(crate) fn check_disks(state: &EngineState) -> Result<()> {
    if let Some(full_disk) = full_disk(state) {
        return Err(full_disk.into());
    }
    state.check_stores()
}

pub(crate) fn has_memory(state: &EngineState) -> bool {
    state.flush.unflushed_bytes.load(Ordering::Relaxed) < state.config.cache_bytes_max
}

/// Waits until flushes have freed memory, at most for `write_timeout`. Returns true if enough is free.
async fn wait_for_memory(state: &EngineState) -> bool {
    let started = state.monotonic.now();
    loop {
        let flushed = state.flush.done.notified();
        if has_memory(state) {
            return true;
        }
        state.request_flush();
        let remaining = state
            .config
            .write_timeout
            .saturating_sub(state.elapsed_since(started));
        if remaining.is_zero() || tokio::time::timeout(remaining, flushed).await.is_err() {
            return has_memory(state);
        }
    }
}
