//! Tracks lost gaps: gaps in a WAL that no member has any more. Every node may have the same gap, in which case no
//! single peer can close it. Instead, a node closes it after fetching from all members, which together hold every entry
//! that still exists.
//!
//! The same goes for a gap whose only sources are damaged: they have lost a file that may have held some of its writes.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proto::v1::{CloseGapsRequest, Gap, Watermark};

/// Whether the gap is in a WAL that no member has any more. `wal_ids` are the WAL ids of all members, or `None` while
/// some are unknown.
pub fn is_lost(gap: &Gap, wal_ids: Option<&[u64]>) -> bool {
    wal_ids.is_some_and(|wal_ids| !wal_ids.contains(&gap.log_id))
}

/// The members whose data this node has fetched since it learned of a gap, each with its reports if it was damaged.
type Sources = BTreeMap<String, Vec<Bytes>>;

#[derive(Debug, Default)]
pub struct LostGaps(BTreeMap<(u32, u64, u64), Sources>);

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

    /// Returns the gaps for which all members have been fetched from.
    #[must_use]
    pub fn closable(&self, other_members: &[String]) -> CloseGapsRequest {
        let mut through = Vec::new();
        let mut damaged_sources = BTreeSet::new();
        for (&(origin_node, log_id, position), sources) in &self.0 {
            if other_members
                .iter()
                .all(|member| sources.contains_key(member))
            {
                through.push(Watermark {
                    origin_node,
                    log_id,
                    position,
                });
                damaged_sources.extend(sources.values().flatten().cloned());
            }
        }
        CloseGapsRequest {
            through,
            damaged_sources: damaged_sources.into_iter().collect(),
        }
    }

    /// Records that this node has fetched all data of a member.
    pub fn record_fetch(&mut self, peer: &str, damage: &[Bytes]) {
        for sources in self.0.values_mut() {
            sources.insert(peer.to_string(), damage.to_vec());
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
        let damage = [Bytes::from_static(b"report")];
        lost_gaps.record_fetch("a", &damage);
        assert_eq!(
            lost_gaps.closable(&other_members),
            CloseGapsRequest::default()
        );
        // For a gap that appears later, earlier fetches do not count.
        lost_gaps.update(&[gap(7), gap(9)], Some(&[8]));
        lost_gaps.record_fetch("b", &[]);
        let closed = lost_gaps.closable(&other_members);
        assert_eq!((closed.through.len(), closed.through[0].log_id), (1, 7));
        assert_eq!(closed.damaged_sources, damage);
        lost_gaps.update(&[], Some(&[8]));
        assert!(lost_gaps.is_empty());
    }
}
