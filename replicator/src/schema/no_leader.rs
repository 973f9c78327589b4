//! Explains why there is no leader.

use std::time::Duration;

use proto::v1::{Member, Sender};
use proto::{ClusterError, ErrorCode};

use crate::node::Node;

/// Members with a heartbeat within this time count as running.
const MAX_HEARTBEAT_AGE: Duration = Duration::from_secs(5);

/// The only way on for a cluster that can never elect a leader again.
pub const REBUILD_ADVICE: &str = "run hyperbytedb-replicator --config FILE --force-new-cluster on the node with the \
    newest data, while its replicator is stopped. The others must then start with empty directories, which loses the \
    writes that only they have: first read \"Form a new cluster from one node\" in docs/cluster/new-cluster.md";

/// The state of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MemberState {
    Reachable,
    Unreachable,
    /// The member responds, but with a different Raft id: it has lost its Raft log.
    RaftLogLost,
}

/// The reason for a missing leader, as an error message.
#[must_use]
pub fn no_leader_message(node: &Node) -> String {
    let message = format_message(&voter_states(node));
    if node.cluster_id().is_empty() {
        format!("{message}; this node has not joined a cluster yet")
    } else {
        format!("{message}; writes and queries continue")
    }
}

/// The error with [`no_leader_message`].
#[must_use]
pub fn no_leader_error(node: &Node) -> ClusterError {
    ClusterError::new(ErrorCode::NoLeader, no_leader_message(node))
}

/// Returns true if too few of the voters in this node's Raft log still have theirs.
#[must_use]
pub fn have_voters_lost_majority(node: &Node) -> bool {
    let voters = voter_states(node);
    let lost = voters
        .iter()
        .filter(|(_, state)| *state == MemberState::RaftLogLost);
    is_majority_lost(lost.count(), voters.len())
}

/// A leader could readmit nodes that lost their Raft log, but electing one requires a majority of members that still
/// have theirs.
#[must_use]
pub fn is_majority_lost(lost_logs: usize, voters: usize) -> bool {
    2 * lost_logs >= voters
}

fn voter_states(node: &Node) -> Vec<(String, MemberState)> {
    let mut members = node.raft.view.borrow().members.clone();
    members.retain(|member| member.voter);
    if members.is_empty() {
        let seeds = node.seeds.addresses.iter().map(|address| Member {
            cluster_addr: address.clone(),
            ..Member::default()
        });
        members = seeds.collect();
    }
    let heartbeats = node
        .directory
        .heartbeats_within(MAX_HEARTBEAT_AGE)
        .into_iter();
    let senders = heartbeats.filter_map(|heartbeat| heartbeat.introduction.sender);
    let live_nodes: Vec<Sender> = senders.chain([node.sender()]).collect();
    let members = members.into_iter().map(|member| {
        let state = member_state(&member, &live_nodes);
        (member.cluster_addr, state)
    });
    members.collect()
}

fn member_state(member: &Member, live_nodes: &[Sender]) -> MemberState {
    let mut live_nodes = live_nodes.iter();
    match live_nodes.find(|sender| sender.cluster_addr == member.cluster_addr) {
        None => MemberState::Unreachable,
        Some(sender) if [0, member.raft_id].contains(&sender.raft_id) => MemberState::Reachable,
        Some(_) if member.raft_id == 0 => MemberState::Reachable,
        Some(_) => MemberState::RaftLogLost,
    }
}

fn format_message(members: &[(String, MemberState)]) -> String {
    let addresses_in = |expected_state| -> Vec<&str> {
        let matching = members.iter().filter(|(_, state)| *state == expected_state);
        matching.map(|(address, _)| address.as_str()).collect()
    };
    let unreachable = addresses_in(MemberState::Unreachable);
    let log_lost = addresses_in(MemberState::RaftLogLost);
    let mut details = Vec::new();
    match unreachable.as_slice() {
        [] => {}
        [address] => details.push(format!("{address} does not")),
        addresses => details.push(format!("{} do not", addresses.join(", "))),
    }
    if !log_lost.is_empty() {
        details.push(format!("Raft log lost on {}", log_lost.join(", ")));
    }
    let details = if details.is_empty() {
        String::new()
    } else {
        format!(" ({})", details.join("; "))
    };
    let total = members.len();
    let reachable_count = total - unreachable.len() - log_lost.len();
    let verb = if reachable_count == 1 {
        "responds"
    } else {
        "respond"
    };
    let remedy = if is_majority_lost(log_lost.len(), total) {
        format!("; too many Raft logs are lost to elect one: {REBUILD_ADVICE}")
    } else {
        String::new()
    };
    format!("no leader: {reachable_count} of {total} members {verb}{details}{remedy}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message_for(members: &[(&str, MemberState)]) -> String {
        let members = members.iter();
        let members: Vec<_> = members
            .map(|(address, state)| (address.to_string(), *state))
            .collect();
        format_message(&members)
    }

    #[test]
    fn message_says_which_members_are_unreachable_or_have_lost_their_log() {
        use MemberState::{RaftLogLost, Reachable, Unreachable};
        assert_eq!(
            message_for(&[("a", Reachable), ("b", Unreachable), ("c", Unreachable)]),
            "no leader: 1 of 3 members responds (b, c do not)"
        );
        let one_of_three = message_for(&[("a", Reachable), ("b", Reachable), ("c", RaftLogLost)]);
        assert!(one_of_three.ends_with("2 of 3 members respond (Raft log lost on c)"));
        let one_of_two = message_for(&[("a", Reachable), ("b", RaftLogLost)]);
        assert!(
            one_of_two.contains("1 of 2 members responds"),
            "{one_of_two}"
        );
        assert!(one_of_two.contains("--force-new-cluster"), "{one_of_two}");
    }

    #[test]
    fn different_raft_id_at_member_address_means_lost_log() {
        let member = |raft_id| Member {
            raft_id,
            cluster_addr: "a".into(),
            ..Member::default()
        };
        let live_nodes = |raft_id| {
            [Sender {
                raft_id,
                cluster_addr: "a".into(),
                ..Sender::default()
            }]
        };
        assert_eq!(member_state(&member(7), &[]), MemberState::Unreachable);
        assert_eq!(
            member_state(&member(7), &live_nodes(7)),
            MemberState::Reachable
        );
        assert_eq!(
            member_state(&member(7), &live_nodes(0)),
            MemberState::Reachable,
            "it is still starting"
        );
        assert_eq!(
            member_state(&member(0), &live_nodes(7)),
            MemberState::Reachable
        );
        assert_eq!(
            member_state(&member(7), &live_nodes(8)),
            MemberState::RaftLogLost
        );
    }
}
