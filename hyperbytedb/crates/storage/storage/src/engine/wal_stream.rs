//! Reads the node's local WAL entries for replication to its peers.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use tokio::sync::watch;

use crate::catalog::CatalogIdentity;
use crate::engine::Engine;
use crate::error::Result;
use crate::flush::truncate::truncate;
use crate::ids::WalId;
use crate::state::EnginePositions;
use crate::wal::{WalGap, WalWatermark, decode_header};

/// WAL entries that clients wrote to this node, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalEntries {
    /// The range before these entries that has been truncated from the WAL.
    pub gap: Option<WalGap>,
    pub entries: Vec<(u64, Bytes)>,
    /// `entries` includes every remaining local entry up to this position.
    pub through: u64,
}

/// The positions of the WAL, and the position that the peers have acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicationPosition {
    pub positions: EnginePositions,
    pub acknowledged: u64,
}

/// A gap, the entries after it, and whether the scan reached the last durable entry.
type WalScanResult = (Option<WalGap>, Vec<(u64, Bytes)>, bool);

impl Engine {
    /// The identity by which peers know this node's data.
    #[must_use]
    pub fn identity(&self) -> CatalogIdentity {
        *self.state.identity.read()
    }

    /// Subscribes to the positions of the WAL.
    #[must_use]
    pub fn watch_positions(&self) -> watch::Receiver<EnginePositions> {
        self.state.positions_sender.subscribe()
    }

    /// The positions up to which the WALs of other nodes have been applied here.
    #[must_use]
    pub fn watermarks(&self) -> Vec<WalWatermark> {
        self.state.replication.watermarks.lock().list()
    }

    /// The position up to which a node's WAL has been applied here.
    #[must_use]
    pub fn watermark(&self, node: u64, wal_id: WalId) -> u64 {
        self.state
            .replication
            .watermarks
            .lock()
            .through(node, wal_id)
    }

    /// The positions of the WAL, and the position that the peers have acknowledged.
    #[must_use]
    pub fn replication_position(&self) -> ReplicationPosition {
        let source = self.state.replication.source.as_ref();
        ReplicationPosition {
            positions: self.positions(),
            acknowledged: source.map_or(0, |source| source.acknowledged.load(Ordering::Acquire)),
        }
    }

    /// Returns the durable local entries above a position, as encoded in the WAL: about `max_bytes` bytes, but at least
    /// one entry. Recent entries come from memory, older ones from disk.
    ///
    /// # Errors
    /// When the WAL cannot be read.
    pub fn local_entries(&self, after: u64, max_bytes: usize) -> Result<LocalEntries> {
        let durable = self.positions().durable;
        if after >= durable {
            return Ok(LocalEntries {
                gap: None,
                entries: Vec::new(),
                through: after,
            });
        }
        let source = self.state.replication.source.as_ref();
        let in_memory =
            source.and_then(|source| source.ring.lock().entries(after, durable, max_bytes));
        let (gap, entries, complete) = match in_memory {
            Some(entries) => {
                // A non-empty result may have been cut short by the size limit.
                let is_complete = entries.is_empty();
                (None, entries, is_complete)
            }
            None => self.entries_on_disk(after, durable, max_bytes)?,
        };
        let through = match (complete, entries.last()) {
            (false, Some((last, _))) => *last,
            _ => durable,
        };
        Ok(LocalEntries {
            gap,
            entries,
            through,
        })
    }

    /// As [`Engine::local_entries`], but reads the WAL on disk; the flag is true if no further entries follow.
    fn entries_on_disk(&self, after: u64, durable: u64, max_bytes: usize) -> Result<WalScanResult> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        let mut complete = true;
        let mut gap = None;
        let mut is_first = true;
        self.state.wal.scan(after + 1, |position, entry| {
            if position > durable {
                return Ok(false);
            }
            if std::mem::take(&mut is_first) && position > after + 1 {
                gap = Some(WalGap {
                    after,
                    through: position - 1,
                });
            }
            if decode_header(entry).is_none_or(|header| header.replicated) {
                return Ok(true);
            }
            if bytes > 0 && bytes + entry.len() > max_bytes {
                complete = false;
                return Ok(false);
            }
            bytes += entry.len();
            entries.push((position, Bytes::copy_from_slice(entry)));
            Ok(true)
        })?;
        if is_first {
            // The WAL has none of these entries any more.
            gap = Some(WalGap {
                after,
                through: durable,
            });
        }
        Ok((gap, entries, complete))
    }

    /// Sets cluster time, in nanoseconds since 1970, and the maximum skew of the wall clock from it, in milliseconds.
    pub fn set_cluster_time(&self, now_ns: i64, max_skew_ms: u64) {
        self.state.clock.set_cluster_time(now_ns, max_skew_ms);
    }

    /// A version for a change that is proposed to Raft: higher than any that this node has issued or stored.
    #[must_use]
    pub fn next_version(&self) -> crate::clock::Version {
        self.state.clock.next()
    }

    /// Records that local entries up to a position have reached all peers or their hint logs, so that the WAL may be
    /// truncated up to there. The position never decreases.
    ///
    /// # Errors
    /// When the WAL cannot be truncated.
    pub fn acknowledge(&self, position: u64) -> Result<()> {
        let Some(source) = &self.state.replication.source else {
            return Ok(());
        };
        let position = position.min(self.positions().visible);
        let previous = source.acknowledged.fetch_max(position, Ordering::AcqRel);
        let flushed = self.positions().flushed;
        // A flush truncates only the entries that were acknowledged by then, so later acknowledgements truncate here.
        if previous < flushed && position >= flushed {
            truncate(&self.state)
        } else {
            Ok(())
        }
    }
}
