//! Checks that Raft is as well off as it can be, so that an operator may stop the next node.
//!
//! Equal data does not show that. A node that has lost its Raft log serves as a member, but cannot vote until a leader
//! has admitted it under a new Raft id, and its old id counts towards the majority until then.

use std::sync::Arc;

use proto::v1::{ElectionState, Introduction, RaftCheck, RaftRole};
use tokio::time::Instant;

use super::no_leader::no_leader_message;
use super::read_index::read_index;
use crate::database_monitor::refresh_state;
use crate::heartbeat;
use crate::heartbeat::introduction::local_introduction;
use crate::node::Node;
use crate::raft::RaftView;

/// Checks that there is a leader, and that every node votes and has applied `committed_index`. If that is 0, the
/// leader's current index takes its place.
pub async fn check_voters(node: &Arc<Node>, committed_index: u64) -> RaftCheck {
    let mut check = RaftCheck {
        committed_index,
        problems: Vec::new(),
    };
    match read_index(node).await {
        Ok(index) if committed_index == 0 => check.committed_index = index,
        Ok(_) => {}
        Err(_) => check.problems.push(no_leader_message(node)),
    }

    refresh_state(node).await;
    let mut nodes = vec![(node.address().to_string(), Some(local_introduction(node)))];
    nodes.extend(ask_peers(node).await);

    let view = node.raft.view.borrow().clone();
    for (address, introduction) in &nodes {
        let problem = match introduction {
            Some(introduction) => voter_problem(&view, introduction, check.committed_index),
            None => Some("cannot vote, since its replicator does not respond".to_string()),
        };
        let problem = problem.map(|problem| format!("{address}: {problem}"));
        check.problems.extend(problem);
    }
    check
}

/// Exchanges a heartbeat with each peer, since its last one may be from before it restarted.
async fn ask_peers(node: &Arc<Node>) -> Vec<(String, Option<Introduction>)> {
    let asked_at = Instant::now();
    let mut tasks = tokio::task::JoinSet::new();
    for peer in node.directory.peers() {
        let node = node.clone();
        tasks.spawn(async move {
            heartbeat::contact(&node, &peer).await;
            let introduction = node
                .directory
                .last_heartbeat(&peer.address)
                .filter(|heartbeat| heartbeat.received_at >= asked_at)
                .map(|heartbeat| heartbeat.introduction);
            (peer.address, introduction)
        });
    }

    let mut peers = tasks.join_all().await;
    peers.sort_by(|a, b| a.0.cmp(&b.0));
    peers
}

/// Why the cluster cannot rely on a node's vote yet.
fn voter_problem(view: &RaftView, node: &Introduction, committed_index: u64) -> Option<String> {
    let sender = node.sender.clone().unwrap_or_default();
    let has_log = node.election() != ElectionState::LogLost;
    if !has_log || view.role(&sender.cluster_addr, Some(sender.raft_id)) != RaftRole::Voter {
        return Some("cannot vote until the leader has admitted it".to_string());
    }

    let has_earlier_vote = view.members.iter().any(|member| {
        member.voter
            && member.cluster_addr == sender.cluster_addr
            && member.raft_id != sender.raft_id
    });
    if has_earlier_vote {
        return Some("its earlier Raft id still counts towards the majority".to_string());
    }

    // A change of the voters shows in the view before it is committed.
    let required_index = committed_index.max(view.membership_index);
    if node.applied_index < required_index {
        return Some(format!(
            "has applied the Raft log up to {}, but not up to {required_index}",
            node.applied_index
        ));
    }
    None
}

#[cfg(test)]
mod tests {
    use proto::v1::{Member, Sender};

    use super::*;

    /// The problem of the node at `a` with Raft id 2, which has applied index 10. `members` are the Raft ids at that
    /// address, each with whether it votes.
    fn problem(members: &[(u64, bool)], membership_index: u64, committed_index: u64) -> String {
        let view = RaftView {
            members: members
                .iter()
                .map(|&(raft_id, voter)| Member {
                    raft_id,
                    voter,
                    cluster_addr: "a".into(),
                    ..Member::default()
                })
                .collect(),
            membership_index,
            ..RaftView::default()
        };
        let node = Introduction {
            sender: Some(Sender {
                cluster_addr: "a".into(),
                raft_id: 2,
                ..Sender::default()
            }),
            applied_index: 10,
            ..Introduction::default()
        };
        voter_problem(&view, &node, committed_index).unwrap_or_default()
    }

    #[test]
    fn node_that_has_lost_its_log_has_a_problem_at_each_step_of_its_admission() {
        assert!(problem(&[(1, true)], 1, 10).contains("cannot vote"));
        assert!(problem(&[(1, true), (2, false)], 9, 10).contains("cannot vote"));
        assert!(problem(&[(1, true), (2, true)], 10, 10).contains("earlier Raft id"));
        assert!(problem(&[(2, true)], 11, 10).contains("not up to 11"));
        assert_eq!(problem(&[(2, true)], 10, 10), "");
    }

    #[test]
    fn voter_has_a_problem_until_it_has_applied_what_was_committed() {
        assert!(problem(&[(2, true)], 1, 11).contains("not up to 11"));
        assert_eq!(problem(&[(2, true)], 1, 10), "");
    }
}
