//! Decides what a node concludes from fetching all points of a peer that may itself lack some.
//!
//! One node's damage stays on that node. Only a node in its initial sync inherits a loss, since it has no copy of its
//! own. Any other node keeps serving. If a damaged peer is the only source for one of its gaps, it fetches from all
//! members and then closes the gap with a warning, because failing reads would bring no point back.

use serde::{Deserialize, Serialize};

use crate::catalog::missing::LostPoints;
use crate::clock::Version;

/// What a node tells a peer about the points that it may lack.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Completeness {
    pub is_in_initial_sync: bool,
    pub has_gaps: bool,
    pub lost: Vec<LostPoints>,
    /// Lost points that may have reached no node that is left.
    #[serde(default)]
    pub warnings: Vec<LostPoints>,
}

impl Completeness {
    /// The lost points that may have reached no other node.
    pub fn recent_losses(&self, purged_below: Version) -> impl Iterator<Item = &LostPoints> {
        self.lost
            .iter()
            .filter(move |lost| !lost.predates(purged_below))
    }
}

/// An anti-entropy session in which this node has fetched everything that a peer has.
#[derive(Debug, Clone, Default)]
pub struct FinishedFetch {
    /// What this node had lost when the session began.
    pub lost: Vec<LostPoints>,
    /// The peer's reports from the beginning and the end of the session.
    pub source: Vec<Completeness>,
    /// The peer had received all writes that this node has in files, or knew of a gap.
    pub is_source_up_to_date: bool,
    /// This node relies on the session for writes that it never received: it is an initial sync, or closes a gap.
    pub replaces_writes: bool,
}

/// What follows from a session.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settlement {
    /// The losses of this node that the session has repaired.
    pub restored: Vec<LostPoints>,
    /// The peer's losses that are now this node's too.
    pub inherited: Vec<LostPoints>,
    /// The peer's warnings that now apply to this node too.
    pub warnings: Vec<LostPoints>,
    /// The peer may have lost some of the writes in a gap, so the session does not close it.
    pub is_source_damaged: bool,
}

impl FinishedFetch {
    #[must_use]
    pub fn settle(&self, is_in_initial_sync: bool, purged_below: Version) -> Settlement {
        let mut settlement = Settlement::default();
        let restored = self.lost.iter();
        let restored = restored.filter(|lost| self.has_restored(lost, purged_below));
        settlement.restored.extend(restored.cloned());

        for source in &self.source {
            let applies = |warning: &&LostPoints| {
                self.replaces_writes
                    || settlement
                        .restored
                        .iter()
                        .any(|lost| lost.overlaps(warning))
            };
            let warnings = source.warnings.iter().filter(applies);
            settlement.warnings.extend(warnings.cloned());

            if self.replaces_writes && is_in_initial_sync {
                settlement.inherited.extend(source.lost.iter().cloned());
            } else if self.replaces_writes {
                settlement.is_source_damaged |= source.recent_losses(purged_below).next().is_some();
            }
        }
        settlement
    }

    /// Returns true if the peer is known to have had these points. That it has answered proves nothing.
    fn has_restored(&self, lost: &LostPoints, purged_below: Version) -> bool {
        let is_old = lost.predates(purged_below);
        let had_points = |source: &Completeness| {
            !source.is_in_initial_sync
                && (is_old || !source.has_gaps)
                && !source.lost.iter().any(|other| other.overlaps(lost))
        };
        (is_old || self.is_source_up_to_date) && self.source.iter().all(had_points)
    }
}

#[cfg(test)]
mod tests {
    use points::TimeSpan;

    use super::*;
    use crate::catalog::record::TableName;

    fn lost(measurement: &str, time: i64, version: u64) -> LostPoints {
        LostPoints {
            table: TableName {
                database: "d".into(),
                policy: "p".into(),
                measurement: measurement.into(),
            },
            created: Version::ZERO,
            times: vec![TimeSpan::new(time, time + 9)],
            versions: (Version(version), Version(version + 9)),
        }
    }

    #[test]
    fn loss_is_restored_only_by_a_peer_that_is_known_to_have_had_the_points() {
        let restores = |source: Completeness, is_source_up_to_date, purged_below| {
            let fetch = FinishedFetch {
                source: vec![Completeness::default(), source],
                is_source_up_to_date,
                ..FinishedFetch::default()
            };
            fetch.has_restored(&lost("m", 0, 10), Version(purged_below))
        };
        let having_lost = |lost| Completeness {
            lost: vec![lost],
            ..Completeness::default()
        };
        assert!(!restores(having_lost(lost("m", 9, 19)), true, 99));
        for other in [lost("n", 0, 10), lost("m", 10, 10), lost("m", 0, 20)] {
            assert!(restores(having_lost(other), true, 0));
        }
        let new = Completeness {
            is_in_initial_sync: true,
            ..Completeness::default()
        };
        assert!(!restores(new, true, 99));
        let with_gap = Completeness {
            has_gaps: true,
            ..Completeness::default()
        };
        assert!(!restores(with_gap.clone(), true, 19));
        assert!(!restores(Completeness::default(), false, 19));
        assert!(restores(with_gap, false, 20), "all had the older points");
    }

    #[test]
    fn only_a_node_in_its_initial_sync_inherits_a_loss() {
        let settle = |replaces_writes, is_in_initial_sync, purged_below| {
            let fetch = FinishedFetch {
                source: vec![Completeness {
                    lost: vec![lost("m", 0, 10)],
                    ..Completeness::default()
                }],
                replaces_writes,
                ..FinishedFetch::default()
            };
            let settlement = fetch.settle(is_in_initial_sync, Version(purged_below));
            (settlement.inherited.len(), settlement.is_source_damaged)
        };
        assert_eq!(settle(true, true, 0), (1, false));
        assert_eq!(settle(true, true, 20), (1, false));
        assert_eq!(settle(true, false, 0), (0, true));
        assert_eq!(
            settle(true, false, 20),
            (0, false),
            "all had the older points"
        );
        assert_eq!(settle(false, false, 0), (0, false));
    }

    #[test]
    fn warning_follows_only_the_points_that_a_session_stands_in_for() {
        let warnings = |own_loss: LostPoints, replaces_writes| {
            let fetch = FinishedFetch {
                lost: vec![own_loss],
                source: vec![Completeness {
                    warnings: vec![lost("m", 0, 10)],
                    ..Completeness::default()
                }],
                is_source_up_to_date: true,
                replaces_writes,
            };
            let settlement = fetch.settle(false, Version::ZERO);
            assert_eq!(settlement.restored.len(), 1);
            settlement.warnings.len()
        };
        assert_eq!(warnings(lost("m", 0, 10), false), 1);
        assert_eq!(warnings(lost("n", 0, 10), false), 0);
        assert_eq!(warnings(lost("n", 0, 10), true), 1);
    }
}
