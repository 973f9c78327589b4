//! Gaps in WALs that no member has any more. All nodes may share such a gap, so no single peer can close it. Together,
//! the nodes still have everything that is left.

use std::collections::{BTreeMap, BTreeSet};

use proto::v1::{Gap, Watermark};

/// Whether no member has the WAL of a gap any more. `wal_ids` are the WAL ids of all members, or `None` while some are
/// unknown.
pub fn is_lost(gap: &Gap, logs: Option<&[u64]>) -> bool {
    logs.is_some_and(|logs| !logs.contains(&gap.log_id))
}

/// For each lost gap, the members whose data this node has fetched since it learned of the gap.
#[derive(Debug, Default)]
pub struct Lost(BTreeMap<(u32, u64, u64), BTreeSet<String>>);

impl Lost {
    /// Updates the lost gaps. `logs` is as for [`is_lost`].
    pub fn look(&mut self, gaps: &[Gap], logs: Option<&[u64]>) {
        let lost = gaps.iter().filter(|gap| is_lost(gap, logs));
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

    /// The gaps that close once this node has all data of `peer`, because it already has that of the other members.
    #[must_use]
    pub fn closed_by(&self, peer: &str, others: &[String]) -> Vec<Watermark> {
        let closes = |given: &BTreeSet<String>| {
            let mut others = others.iter();
            others.all(|other| other == peer || given.contains(other))
        };
        let closed = self.0.iter().filter(|(_, given)| closes(given));
        let closed = closed.map(|((origin_node, log_id, position), _)| Watermark {
            origin_node: *origin_node,
            log_id: *log_id,
            position: *position,
        });
        closed.collect()
    }

    /// Records that this node has fetched all data of a member.
    pub fn note(&mut self, peer: &str) {
        for given in self.0.values_mut() {
            given.insert(peer.to_string());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_that_all_have_closes_when_each_has_given_what_it_has() {
        let gap = |log_id| Gap {
            origin_node: 3,
            log_id,
            after: 0,
            through: 9,
        };
        let others = ["a".to_string(), "b".to_string()];
        let mut lost = Lost::default();
        lost.look(&[gap(7)], None);
        assert!(lost.is_empty(), "a member may still have the WAL");
        lost.look(&[gap(7), gap(8)], Some(&[8]));
        assert_eq!(lost.closed_by("a", &others), []);
        lost.note("a");
        let closed = lost.closed_by("b", &others);
        assert_eq!((closed.len(), closed[0].log_id), (1, 7));
        // For a gap that appears later, earlier fetches do not count.
        lost.look(&[gap(7), gap(9)], Some(&[8]));
        assert_eq!(lost.closed_by("b", &others).len(), 1);
        lost.look(&[], Some(&[8]));
        assert!(lost.is_empty());
    }
}
