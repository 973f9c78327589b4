//! The node's own entries, for sending to other nodes.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use tokio::sync::watch;

use crate::catalog::Identity;
use crate::engine::Engine;
use crate::error::Result;
use crate::flush::truncate::truncate;
use crate::state::Positions;
use crate::wal::{Gap, LogWatermark, header_of};

/// WAL entries that clients wrote to this node, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnEntries {
    /// Positions before the entries that are no longer in the WAL.
    pub gap: Option<Gap>,
    pub entries: Vec<(u64, Bytes)>,
    /// There are no other local entries up to this position.
    pub through: u64,
}

/// The positions of the WAL and of the nodes that follow it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FeedPosition {
    pub positions: Positions,
    pub acknowledged: u64,
}

/// A gap, the entries after it, and whether these are all.
type Scanned = (Option<Gap>, Vec<(u64, Bytes)>, bool);

impl Engine {
    /// The identity of this node's data towards other nodes.
    #[must_use]
    pub fn identity(&self) -> Identity {
        *self.state.identity.read()
    }

    /// Subscribes to the positions of the WAL.
    #[must_use]
    pub fn watch_positions(&self) -> watch::Receiver<Positions> {
        self.state.watched.subscribe()
    }

    /// The positions up to which the WALs of other nodes have been applied here.
    #[must_use]
    pub fn watermarks(&self) -> Vec<LogWatermark> {
        self.state.replication.watermarks.lock().list()
    }

    /// The position up to which a node's WAL has been applied here.
    #[must_use]
    pub fn watermark(&self, node: u64, log: u64) -> u64 {
        self.state.replication.watermarks.lock().through(node, log)
    }

    /// The positions of the WAL, and the part that is acknowledged.
    #[must_use]
    pub fn feed_position(&self) -> FeedPosition {
        let feed = self.state.replication.feed.as_ref();
        FeedPosition {
            positions: self.positions(),
            acknowledged: feed.map_or(0, |feed| feed.acknowledged.load(Ordering::Acquire)),
        }
    }

    /// The durable entries above a position that clients wrote to this node, as encoded in the WAL: about `bytes_max`
    /// bytes, but at least one entry. Reads the disk unless the position is among the newest ones.
    ///
    /// # Errors
    /// When the WAL cannot be read.
    pub fn own_entries(&self, after: u64, bytes_max: usize) -> Result<OwnEntries> {
        let durable = self.positions().durable;
        if after >= durable {
            return Ok(OwnEntries {
                gap: None,
                entries: Vec::new(),
                through: after,
            });
        }
        let feed = self.state.replication.feed.as_ref();
        let in_memory = feed.and_then(|feed| feed.ring.lock().entries(after, durable, bytes_max));
        let (gap, entries, complete) = match in_memory {
            Some(entries) => {
                // If there are entries, the next one may have been left out for its size.
                let is_all = entries.is_empty();
                (None, entries, is_all)
            }
            None => self.entries_on_disk(after, durable, bytes_max)?,
        };
        let through = match (complete, entries.last()) {
            (false, Some((last, _))) => *last,
            _ => durable,
        };
        Ok(OwnEntries {
            gap,
            entries,
            through,
        })
    }

    /// As [`Engine::own_entries`], but reads the WAL on disk; true if the entries are all there are.
    fn entries_on_disk(&self, after: u64, durable: u64, bytes_max: usize) -> Result<Scanned> {
        let (mut entries, mut bytes, mut complete) = (Vec::new(), 0, true);
        let mut gap = None;
        let mut is_first = true;
        self.state.wal.scan(after + 1, |position, entry| {
            if position > durable {
                return Ok(false);
            }
            if std::mem::take(&mut is_first) && position > after + 1 {
                gap = Some(Gap {
                    after,
                    through: position - 1,
                });
            }
            if header_of(entry).is_none_or(|header| header.replicated) {
                return Ok(true);
            }
            if bytes > 0 && bytes + entry.len() > bytes_max {
                complete = false;
                return Ok(false);
            }
            bytes += entry.len();
            entries.push((position, Bytes::copy_from_slice(entry)));
            Ok(true)
        })?;
        if is_first {
            // The WAL has none of these entries any more.
            gap = Some(Gap {
                after,
                through: durable,
            });
        }
        Ok((gap, entries, complete))
    }

    /// Sets cluster time, in nanoseconds since 1970, and the maximum skew of the wall clock from it, in milliseconds.
    pub fn set_cluster_time(&self, now_ns: i64, bound_ms: u64) {
        self.state.clock.set_cluster_time(now_ns, bound_ms);
    }

    /// A version for a change that the cluster is to order: higher than all that this node has issued or stored.
    #[must_use]
    pub fn next_version(&self) -> crate::clock::Version {
        self.state.clock.next()
    }

    /// Records that local entries up to a position have reached all other nodes, or are kept for them elsewhere, so
    /// that the WAL need not keep them any more. The position never goes back.
    ///
    /// # Errors
    /// When the WAL cannot be truncated.
    pub fn acknowledge(&self, position: u64) -> Result<()> {
        let Some(feed) = &self.state.replication.feed else {
            return Ok(());
        };
        let position = position.min(self.positions().visible);
        let before = feed.acknowledged.fetch_max(position, Ordering::AcqRel);
        let flushed = self.positions().flushed;
        // A flush truncates all entries acknowledged by then. This truncates the ones that were acknowledged too late
        // for it.
        match before < flushed && position >= flushed {
            true => truncate(&self.state),
            false => Ok(()),
        }
    }
}
