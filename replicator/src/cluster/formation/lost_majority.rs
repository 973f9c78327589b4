//! Notices that no leader can ever be elected, because too many members were reset or have lost their Raft log.
//!
//! The remedy empties nodes, so it is not suggested for members that are merely down, nor while any node leads.

use std::time::Duration;

use daemon::throttle::FailureThrottle;
use proto::v1::{ElectionState, Introduction};
use tokio::time::Instant;

use crate::heartbeat::introduction::election_state;
use crate::node::Node;
use crate::schema::no_leader::{REBUILD_ADVICE, have_voters_lost_majority, is_majority_lost};

/// The time that a leader has to contact a node whose Raft log is empty or out of date.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// Maintains [`Node::lost_majority`].
#[derive(Debug, Default)]
pub struct LostMajorityMonitor {
    since: Option<Instant>,
    warnings: FailureThrottle,
}

impl LostMajorityMonitor {
    pub fn update(&mut self, node: &Node) {
        if !seems_lost(node) {
            self.since = None;
            self.warnings.end();
            *node.lost_majority.lock() = None;
            return;
        }
        if self.since.get_or_insert_with(Instant::now).elapsed() < GRACE_PERIOD {
            return;
        }

        let message = format!(
            "no leader can be elected, because too many members were reset or have lost their Raft log: \
             {REBUILD_ADVICE}"
        );
        if self.warnings.is_due(&message) {
            tracing::error!("{message}");
        }
        *node.lost_majority.lock() = Some(message);
    }
}

fn seems_lost(node: &Node) -> bool {
    let view = node.raft.view.borrow().clone();
    let leads = view.is_leader && !view.lacks_majority;
    // A fence has its own remedy.
    if leads || node.fence_kind().is_some() {
        return false;
    }

    // A node that was wiped knows no cluster, but hears from the members.
    let heartbeats = node.directory.heartbeats_within(node.peer_timeout());
    let introductions = heartbeats.iter().map(|heartbeat| &heartbeat.introduction);
    let peers: Vec<ElectionState> = introductions.map(Introduction::election).collect();
    if view.members.is_empty() {
        let node_count = node.directory.peers().len() + 1;
        return is_lost_according_to_peers(election_state(node), &peers, node_count);
    }
    !peers.contains(&ElectionState::Leader) && have_voters_lost_majority(node)
}

/// The judgement of a node that does not know the voters. If all nodes were reset, none of them does.
fn is_lost_according_to_peers(
    local: ElectionState,
    peers: &[ElectionState],
    node_count: usize,
) -> bool {
    if peers.contains(&ElectionState::Leader) {
        return false;
    }

    let states = peers.iter().chain([&local]);
    let lost_logs = states.filter(|state| **state == ElectionState::LogLost);
    peers.contains(&ElectionState::MajorityLost) || is_majority_lost(lost_logs.count(), node_count)
}

#[cfg(test)]
mod tests {
    use ElectionState::{Leader, LeaderWithoutMajority, LogLost, MajorityLost, Unspecified};

    use super::*;

    #[test]
    fn majority_is_lost_only_if_starting_the_other_nodes_cannot_help() {
        let is_lost = is_lost_according_to_peers;
        assert!(is_lost(LogLost, &[LogLost, LogLost], 3));
        assert!(is_lost(LogLost, &[LogLost], 3));
        assert!(is_lost(LogLost, &[Unspecified], 2));
        assert!(is_lost(Unspecified, &[MajorityLost], 2));

        assert!(!is_lost(LogLost, &[], 3));
        assert!(!is_lost(LogLost, &[LeaderWithoutMajority], 3));
        assert!(!is_lost(LogLost, &[LogLost, Unspecified], 5));
        assert!(!is_lost(LogLost, &[Leader], 2));
        assert!(!is_lost(Unspecified, &[], 1));
    }
}
