//! Stores entries of another node's WAL.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::engine::Engine;
use crate::error::{Result, StorageError};
use crate::ids::WalId;
use crate::state::EngineState;
use crate::wal::{WalEntry, WalGap, WalPosition, decode_entry, to_replicated};
use crate::write::admit::{admit_replicated, marker_entry};
use crate::write::backpressure::{Waiter, wait_for_capacity};
use crate::write::group_commit::PendingEntry;
use crate::write::validate::RejectedPoints;

/// The maximum time that entries wait for a schema change that they depend on.
const SCHEMA_TIMEOUT: Duration = Duration::from_secs(2);

/// Consecutive entries of another node's WAL.
#[derive(Debug, Clone)]
pub struct ReplicateRequest {
    pub node: u64,
    /// The id of that WAL.
    pub wal_id: WalId,
    /// The request covers that node's local entries above this position.
    pub after: u64,
    /// The origin's local entries up to this position are in this request or an earlier one.
    pub through: u64,
    /// True if the entries between the watermark and `after` are permanently lost.
    pub gap: bool,
    /// The entries with their positions in that WAL, in ascending order.
    pub entries: Vec<(u64, Bytes)>,
}

/// The result of a replication request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicateResult {
    /// Everything up to the watermark is durable and visible.
    Stored {
        watermark: u64,
        rows: usize,
        /// The position of the last entry that was skipped because its database or policy does not exist here.
        dropped: Option<u64>,
    },
    /// Nothing was stored: entries between the watermark and the request are missing.
    Behind { watermark: u64 },
}

/// Admits one request per WAL at a time.
#[derive(Default)]
pub(crate) struct OriginLocks(Mutex<HashMap<(u64, WalId), OriginLock>>);

/// The lock of one WAL.
type OriginLock = Arc<tokio::sync::Mutex<()>>;

/// The maximum number of locks in the map. Beyond it, unused locks are removed.
const MAX_ORIGINS: usize = 4096;

impl OriginLocks {
    fn lock_for(&self, node: u64, wal_id: WalId) -> OriginLock {
        let mut locks = self.0.lock();
        if locks.len() >= MAX_ORIGINS {
            locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        }
        locks.entry((node, wal_id)).or_default().clone()
    }
}

impl Engine {
    /// Appends the entries of another node's WAL that are above its watermark, in one commit. They are made durable
    /// regardless of the `sync` setting, and keep their versions and values. Entries are skipped if their database or
    /// policy was dropped after they were written.
    ///
    /// # Errors
    /// When an entry is corrupt or did not originate on that node, memory or a disk is full, a required schema change
    /// does not arrive within two seconds, or the WAL cannot be written. In these cases nothing is stored.
    pub async fn replicate(&self, request: ReplicateRequest) -> Result<ReplicateResult> {
        let origin_lock = self.origins.lock_for(request.node, request.wal_id);
        let _guard = origin_lock.lock().await;
        let watermark = self.watermark(request.node, request.wal_id);
        if request.after > watermark && !request.gap {
            return Ok(ReplicateResult::Behind { watermark });
        }
        if request.through <= watermark {
            return Ok(ReplicateResult::Stored {
                watermark,
                rows: 0,
                dropped: None,
            });
        }
        wait_for_capacity(&self.state, Waiter::Write).await?;
        let entries = decode_all(&request, watermark)?;
        let schema_indexes = entries
            .iter()
            .map(|(_, _, entry)| entry.header.stamp.schema_index);
        self.wait_for_schema(schema_indexes.max().unwrap_or(0))
            .await?;
        let (pending, dropped) = build_pending(&self.state, &request, watermark, entries)?;
        let report = self
            .commit(pending, RejectedPoints::default(), true)
            .await?;
        Ok(ReplicateResult::Stored {
            watermark: self.watermark(request.node, request.wal_id),
            rows: report.rows,
            dropped,
        })
    }

    /// Waits for the schema under which entries were written. Only then is it known whether a missing database or
    /// policy was dropped or is yet to be created.
    async fn wait_for_schema(&self, required_index: u64) -> Result<()> {
        let mut index = self.state.applied.watch();
        let reached = index.wait_for(|applied| *applied >= required_index);
        match tokio::time::timeout(SCHEMA_TIMEOUT, reached).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(StorageError::SchemaBehind {
                needed: required_index,
                applied: self.state.applied.index(),
            }),
        }
    }
}

/// Decodes all entries above the watermark before the first of them takes effect.
fn decode_all(request: &ReplicateRequest, watermark: u64) -> Result<Vec<(u64, Bytes, WalEntry)>> {
    let mut decoded = Vec::with_capacity(request.entries.len());
    let mut last_position = request.after;
    for (position, bytes) in &request.entries {
        let corrupt = |message: String| StorageError::CorruptReplicatedEntry {
            node: request.node,
            position: *position,
            message,
        };
        if *position <= last_position || *position > request.through {
            return Err(corrupt("its position is out of order".to_string()));
        }
        last_position = *position;
        if *position <= watermark {
            continue;
        }
        let entry = decode_entry(bytes).map_err(|error| corrupt(error.to_string()))?;
        if entry.header.replicated {
            return Err(corrupt("it did not originate on that node".to_string()));
        }
        decoded.push((*position, bytes.clone(), entry));
    }
    Ok(decoded)
}

/// Returns the entries to append, and the position of the last skipped entry. Positions that have no entry to store are
/// recorded by marker entries.
fn build_pending(
    state: &EngineState,
    request: &ReplicateRequest,
    watermark: u64,
    entries: Vec<(u64, Bytes, WalEntry)>,
) -> Result<(Vec<PendingEntry>, Option<u64>)> {
    let wal_position = |position| WalPosition {
        node: request.node,
        wal_id: request.wal_id,
        position,
    };
    let mut pending = Vec::with_capacity(entries.len() + 1);

    // A marker's version determines how long the WAL retains it. Take the version from the entries, since this node's
    // clock may not be trusted yet.
    let first_version = entries
        .first()
        .map(|(_, _, entry)| entry.header.stamp.version);
    let mut version = first_version.unwrap_or_else(|| state.clock.next());

    if request.after > watermark {
        let gap = WalGap {
            after: watermark,
            through: request.after,
        };
        pending.push(marker_entry(
            wal_position(request.after),
            version,
            Some(gap),
        ));
    }

    let mut last_position = 0;
    let mut dropped = None;
    let mut previous = request.after.max(watermark);
    let purged_below = state.applied.last_applied().purged_below;
    for (position, bytes, entry) in entries {
        let after = std::mem::replace(&mut previous, position);
        if entry.header.stamp.version < purged_below {
            // This entry could resurrect deleted points, since all nodes have purged the tombstones. Anti-entropy
            // fetches any surviving points from the other nodes.
            let gap = WalGap {
                after,
                through: position,
            };
            version = entry.header.stamp.version;
            pending.push(marker_entry(wal_position(position), version, Some(gap)));
            last_position = position;
            continue;
        }

        let copy = to_replicated(&bytes, wal_position(position)).ok_or(
            StorageError::CorruptReplicatedEntry {
                node: request.node,
                position,
                message: "its header is truncated".to_string(),
            },
        )?;
        version = entry.header.stamp.version;
        let entry = WalEntry {
            header: crate::wal::EntryHeader {
                origin: wal_position(position),
                ..entry.header
            },
            ..entry
        };

        let admitted = admit_replicated(state, copy, entry)?;
        // A dropped entry only needs a marker if no later entry covers its position.
        if admitted.header.is_marker {
            dropped = Some(position);
        } else {
            last_position = position;
            pending.push(admitted);
        }
    }

    if last_position < request.through {
        pending.push(marker_entry(wal_position(request.through), version, None));
    }
    Ok((pending, dropped))
}
