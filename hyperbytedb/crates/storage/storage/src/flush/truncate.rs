//! Truncates WAL entries that are flushed and that all other nodes have received.

use std::sync::atomic::Ordering;

use crate::error::Result;
use crate::state::{EngineState, ReplicationSource};

const NS_PER_MS: i64 = 1_000_000;

/// Truncates the flushed entries from the WAL. In a cluster they must also be acknowledged, but an unresponsive peer
/// can delay truncation only until the WAL reaches its size or age limit.
///
/// # Errors
/// When the WAL cannot be read or truncated.
pub(crate) fn truncate(state: &EngineState) -> Result<()> {
    let flushed = state.positions.lock().flushed;
    let through = match &state.replication.source {
        None => flushed,
        Some(source) => {
            let acknowledged = source.acknowledged.load(Ordering::Acquire);
            let forced_position = forced_truncation_position(state, source)?.min(flushed);
            if forced_position > acknowledged {
                tracing::error!(
                    acknowledged,
                    through = forced_position,
                    "the WAL exceeds its limits (cluster.feed_retain_max_mb, cluster.feed_retain_max_age_secs) \
                     and drops entries that the replicator has not acknowledged: other nodes have to fetch \
                     them"
                );
            }
            flushed.min(acknowledged.max(forced_position))
        }
    };
    state.wal.truncate(through)?;
    let mut positions = state.positions.lock();
    positions.truncated = positions.truncated.max(through);
    debug_assert!(positions.are_ordered(), "{positions:?}");
    state.positions_sender.send_replace(*positions);
    drop(positions);

    if state.replication.source.is_none()
        && let Err(error) = forget_purged_tombstones(state, through)
    {
        tracing::warn!(%error, "the records of purged tombstones stay until the next flush");
    }
    Ok(())
}

/// The WAL keeps truncated entries for as long as they share a segment with later ones, or a file is damaged.
fn forget_purged_tombstones(state: &EngineState, truncated: u64) -> Result<()> {
    let first_retained = state.wal.first_retained()?.unwrap_or(truncated + 1);
    state.catalog.forget_purged_tombstones(first_retained)
}

/// Also truncates the open segment of a single node. If the next start had another WAL, those entries would get this one
/// refused when it returns, and the rebuild would bring back their deleted points.
///
/// # Errors
/// When the WAL cannot be truncated.
pub(crate) fn truncate_before_stop(state: &EngineState) -> Result<()> {
    let _no_flush = state.flush.running.lock();
    state.fail_wal_if_detached();

    // A rebuild can take the points of a missing or corrupt file from the entries.
    let may_need_entries =
        state.replication.source.is_some() || !state.data_files.corrupt_paths().is_empty();
    if may_need_entries || state.wal.check_writable().is_err() {
        return Ok(());
    }

    state.wal.close_segment();
    truncate(state)
}

/// The position up to which the size and age limits force truncation. When the disk is low on space, the size limit
/// is zero.
fn forced_truncation_position(state: &EngineState, source: &ReplicationSource) -> Result<u64> {
    let now_millis = u64::try_from(state.clock.now_ns() / NS_PER_MS).unwrap_or(0);
    let max_age_ms = u64::try_from(source.config.retain_age_max.as_millis()).unwrap_or(u64::MAX);
    let max_bytes = if state.disks.is_low_on_space() {
        0
    } else {
        source.config.retain_bytes_max
    };
    state
        .wal
        .truncation_point(max_bytes, now_millis.saturating_sub(max_age_ms))
}
