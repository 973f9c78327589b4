//! The positions up to which the WALs of other nodes have been applied here.
//!
//! A watermark covers only entries that are durable here, were deliberately dropped, or are in a gap. Watermarks
//! need no disk writes of their own: each flush stores them in its catalog transaction, and recovery advances them as
//! it replays entries.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::entry::{WalGap, WalPosition};
use crate::ids::WalId;

/// Identifies the WAL of another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
struct WalKey {
    node: u64,
    #[serde(rename = "log")]
    wal_id: WalId,
}

/// The progress of one WAL.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Watermark {
    /// Every entry up to this one is durable here, was deliberately dropped, or is in a gap.
    pub through: u64,
    /// The entries that never arrived, in ascending order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<WalGap>,
}

/// The watermarks of all WALs that entries came from.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Watermarks(BTreeMap<WalKey, Watermark>);

/// A watermark with the id of its WAL: the form in which it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalWatermark {
    pub node: u64,
    #[serde(rename = "log")]
    pub wal_id: WalId,
    #[serde(flatten)]
    pub watermark: Watermark,
}

impl Watermarks {
    /// The watermark of a WAL; 0 if no entry of it has arrived.
    #[must_use]
    pub fn through(&self, node: u64, wal_id: WalId) -> u64 {
        let watermark = self.0.get(&WalKey { node, wal_id });
        watermark.map_or(0, |watermark| watermark.through)
    }

    /// Records that all entries up to a position of a WAL are handled.
    pub fn advance(&mut self, origin: WalPosition) {
        let watermark = self.watermark_mut(origin.node, origin.wal_id);
        watermark.through = watermark.through.max(origin.position);
    }

    /// Records entries of a WAL that will never arrive. They count as handled.
    pub fn record_gap(&mut self, node: u64, wal_id: WalId, gap: WalGap) {
        let watermark = self.watermark_mut(node, wal_id);
        // Entries that have already arrived are not missing.
        let after = gap.after.max(watermark.through);
        if gap.through <= after {
            return;
        }
        match watermark.gaps.last_mut() {
            Some(last) if last.through == after => last.through = gap.through,
            _ => watermark.gaps.push(WalGap {
                after,
                through: gap.through,
            }),
        }
        watermark.through = gap.through;
        debug_assert!(watermark.gaps.is_sorted_by(|a, b| a.through <= b.after));
    }

    /// Closes the gaps of a WAL up to a position, after the missing points have arrived by other means.
    pub fn close_gaps(&mut self, origin: WalPosition) {
        if let Some(watermark) = self.0.get_mut(&WalKey {
            node: origin.node,
            wal_id: origin.wal_id,
        }) {
            watermark.gaps.retain(|gap| gap.through > origin.position);
        }
    }

    /// Advances the watermark for a replicated entry in this node's WAL, and records its gap, if any.
    pub fn replay(&mut self, origin: WalPosition, gap: Option<WalGap>) {
        if origin.wal_id == WalId::UNKNOWN {
            return;
        }
        if let Some(gap) = gap {
            self.record_gap(origin.node, origin.wal_id, gap);
        }
        self.advance(origin);
    }

    /// Returns true if there are no watermarks.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All watermarks, sorted by node and WAL.
    #[must_use]
    pub fn list(&self) -> Vec<WalWatermark> {
        let entries = self.0.iter();
        entries
            .map(|(key, watermark)| WalWatermark {
                node: key.node,
                wal_id: key.wal_id,
                watermark: watermark.clone(),
            })
            .collect()
    }

    fn watermark_mut(&mut self, node: u64, wal_id: WalId) -> &mut Watermark {
        self.0.entry(WalKey { node, wal_id }).or_default()
    }
}

impl FromIterator<WalWatermark> for Watermarks {
    fn from_iter<T: IntoIterator<Item = WalWatermark>>(list: T) -> Self {
        let entries = list.into_iter().map(|record| {
            let WalWatermark {
                node,
                wal_id,
                watermark,
            } = record;
            (WalKey { node, wal_id }, watermark)
        });
        Self(entries.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gap(after: u64, through: u64) -> WalGap {
        WalGap { after, through }
    }

    #[test]
    fn watermarks_only_advance_and_gaps_track_missing_entries() {
        let mut watermarks = Watermarks::default();
        let position_at = |position| WalPosition {
            node: 2,
            wal_id: WalId(9),
            position,
        };
        watermarks.advance(position_at(5));
        watermarks.advance(position_at(3));
        assert_eq!(watermarks.through(2, WalId(9)), 5);
        watermarks.record_gap(2, WalId(9), gap(3, 8));
        watermarks.record_gap(2, WalId(9), gap(8, 10));
        watermarks.record_gap(2, WalId(9), gap(2, 4));
        watermarks.advance(position_at(12));
        watermarks.record_gap(2, WalId(9), gap(12, 14));
        assert_eq!(watermarks.through(2, WalId(9)), 14);
        assert_eq!(
            watermarks.list()[0].watermark.gaps,
            [gap(5, 10), gap(12, 14)]
        );
        assert_eq!(watermarks.through(2, WalId(10)), 0, "another WAL");
        assert_eq!(
            watermarks.list().into_iter().collect::<Watermarks>(),
            watermarks
        );
        watermarks.replay(WalPosition::default(), None);
        assert_eq!(watermarks.list().len(), 1);
        watermarks.close_gaps(position_at(11));
        assert_eq!(watermarks.list()[0].watermark.gaps, [gap(12, 14)]);
    }
}
