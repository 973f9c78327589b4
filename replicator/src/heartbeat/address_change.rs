//! Members whose address has changed since they were added.

use proto::v1::Introduction;

use crate::node::Node;

/// Whether the member registered at `cluster_addr` may have moved. If so, a node at another address that has the same
/// Raft id is taken to be that member, and not a clone of its disk.
///
/// This is allowed only with at most two voters. Neither of two nodes can make progress without the other, so a clone
/// does no harm, and without this rule a node that has moved could never be readmitted.
#[must_use]
pub fn may_have_moved(node: &Node, cluster_addr: &str) -> bool {
    let raft = node.raft.view.borrow();
    let voters = raft.members.iter().filter(|member| member.voter);
    voters.count() <= 2 && !is_live(node, cluster_addr)
}

/// Whether a member has moved in entries that this node has yet to receive. A new node begins with the oldest
/// membership, and would otherwise reject for ever the leader that has those entries.
#[must_use]
pub fn has_missed_move(node: &Node, old_address: &str, new_address: &str) -> bool {
    let last_log_index = node.raft.view.borrow().last_log_index;
    let knows_better = |peer: &Introduction| {
        peer.applied_index > last_log_index && peer.peers.iter().any(|it| it == new_address)
    };
    !is_live(node, old_address) && node.live_cluster_peers().iter().any(knows_better)
}

/// Whether a node has sent a heartbeat recently. This node itself counts as live.
fn is_live(node: &Node, cluster_addr: &str) -> bool {
    if cluster_addr == node.address() {
        return true;
    }
    let heartbeats = node.directory.heartbeats_within(node.peer_timeout());
    let mut senders = heartbeats
        .iter()
        .filter_map(|heartbeat| heartbeat.introduction.sender.as_ref());
    senders.any(|sender| sender.cluster_addr == cluster_addr)
}

/// The current address of a member.
#[must_use]
pub fn current_address(node: &Node, raft_id: u64, cluster_addr: &str) -> String {
    // Fast path for every Raft message: the search below is needed only if the member may have moved.
    if !may_have_moved(node, cluster_addr) {
        return cluster_addr.to_string();
    }
    let heartbeats = node
        .directory
        .heartbeats_within(node.peer_timeout())
        .into_iter();
    let mut senders = heartbeats.filter_map(|heartbeat| heartbeat.introduction.sender);
    let member = senders.find(|sender| sender.raft_id == raft_id);
    member.map_or_else(|| cluster_addr.to_string(), |sender| sender.cluster_addr)
}
