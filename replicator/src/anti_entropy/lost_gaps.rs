//! Tracks lost gaps: gaps in a WAL that no member has any more. Every node may have the same gap, in which case no
//! single peer can close it. Instead, a node closes it after fetching from all members, which together hold every entry
//! that still exists.

use std::collections::{BTreeMap, BTreeSet};

use proto::v1::{Gap, Watermark};

/// Whether the gap is in a WAL that no member has any more. `wal_ids` are the WAL ids of all members, or `None` while
/// some are unknown.
pub fn is_lost(gap: &Gap, wal_ids: Option<&[u64]>) -> bool {
    wal_ids.is_some_and(|wal_ids| !wal_ids.contains(&gap.log_id))
}

/// For each lost gap, the members whose data this node has fetched since it learned of the gap.
#[derive(Debug, Default)]
pub struct LostGaps(BTreeMap<(u32, u64, u64), BTreeSet<String>>);

impl LostGaps {
    /// Starts tracking new lost gaps and forgets those that are gone. `wal_ids` has the same meaning as in [`is_lost`].
    pub fn update(&mut self, gaps: &[Gap], wal_ids: Option<&[u64]>) {
        let lost = gaps.iter().filter(|gap| is_lost(gap, wal_ids));
        let lost: BTreeSet<_> = lost
            .map(|gap| (gap.origin_node, gap.log_id, gap.through))
            .collect();
        self.0.retain(|gap, _| lost.contains(gap));
        for gap in lost {
            self.0.entry(gap).or_default();
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the gaps that a full fetch from `peer` would close, because all other members have already been fetched
    /// from.
    #[must_use]
    pub fn closed_by(&self, peer: &str, other_members: &[String]) -> Vec<Watermark> {
        let is_closable = |sources: &BTreeSet<String>| {
            let mut members = other_members.iter();
            members.all(|other| other == peer || sources.contains(other))
        };
        let closed = self.0.iter().filter(|(_, sources)| is_closable(sources));
        let closed = closed.map(|((origin_node, log_id, position), _)| Watermark {
            origin_node: *origin_node,
            log_id: *log_id,
            position: *position,
        });
        closed.collect()
    }

    /// Records that this node has fetched all data of a member.
    pub fn record_fetch(&mut self, peer: &str) {
        for sources in self.0.values_mut() {
            sources.insert(peer.to_string());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gap_of_lost_wal_is_closed_after_fetching_from_all_members() {
        let gap = |wal_id| Gap {
            origin_node: 3,
            log_id: wal_id,
            after: 0,
            through: 9,
        };
        let other_members = ["a".to_string(), "b".to_string()];
        let mut lost_gaps = LostGaps::default();
        lost_gaps.update(&[gap(7)], None);
        assert!(lost_gaps.is_empty(), "a member may still have the WAL");
        lost_gaps.update(&[gap(7), gap(8)], Some(&[8]));
        assert_eq!(lost_gaps.closed_by("a", &other_members), []);
        lost_gaps.record_fetch("a");
        let closed = lost_gaps.closed_by("b", &other_members);
        assert_eq!((closed.len(), closed[0].log_id), (1, 7));
        // For a gap that appears later, earlier fetches do not count.
        lost_gaps.update(&[gap(7), gap(9)], Some(&[8]));
        assert_eq!(lost_gaps.closed_by("b", &other_members).len(), 1);
        lost_gaps.update(&[], Some(&[8]));
        assert!(lost_gaps.is_empty());
    }
}
