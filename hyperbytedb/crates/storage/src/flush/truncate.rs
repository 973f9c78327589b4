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
        Some(stream) => {
            let acknowledged = stream.acknowledged.load(Ordering::Acquire);
            let excess = forced_truncation_position(state, stream)?.min(flushed);
            if excess > acknowledged {
                tracing::error!(
                    acknowledged,
                    through = excess,
                    "the WAL exceeds its limits (cluster.feed_retain_max_mb, cluster.feed_retain_max_age_secs) \
                     and drops entries that the replicator has not acknowledged: other nodes have to fetch \
                     them"
                );
            }
            flushed.min(acknowledged.max(excess))
        }
    };
    state.wal.truncate(through)?;
    let mut positions = state.positions.lock();
    positions.truncated = positions.truncated.max(through);
    state.positions_sender.send_replace(*positions);
    Ok(())
}

/// The position up to which the size and age limits force truncation. When the disk is low on space, the size limit
/// is zero.
fn forced_truncation_position(state: &EngineState, stream: &ReplicationSource) -> Result<u64> {
    let now_millis = u64::try_from(state.clock.now_ns() / NS_PER_MS).unwrap_or(0);
    let age = u64::try_from(stream.config.retain_age_max.as_millis()).unwrap_or(u64::MAX);
    let bytes_max = if state.disks.is_low_on_space() {
        0
    } else {
        stream.config.retain_bytes_max
    };
    state
        .wal
        .truncation_point(bytes_max, now_millis.saturating_sub(age))
}
