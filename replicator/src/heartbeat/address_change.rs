//! Members whose address has changed since they were added.

use crate::node::Node;

/// Whether a node that has the Raft identity of the member at this address can be that member at a new address, rather
/// than a copy of its disk.
///
/// In a cluster of two, neither node can do anything without the other. So a copy does no harm there, and without this
/// rule a moved node could not be readmitted.
#[must_use]
pub fn may_have_moved(node: &Node, cluster_addr: &str) -> bool {
    let raft = node.raft.view.borrow();
    let voters = raft.members.iter().filter(|member| member.voter);
    voters.count() <= 2 && !is_live(node, cluster_addr)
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
    // Fast path: every Raft message passes through here, and larger clusters need no search.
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
