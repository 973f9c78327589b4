//! Decides whether to accept the sender of a heartbeat.

use proto::v1::{Introduction, Sender};
use proto::{ClusterError, ErrorCode};

use super::introduction::{local_introduction, local_protocol, releases, sender_address};
use crate::node::Node;

/// The steps by which a node outside a cluster brings its points in. Joining discards what a node has.
pub const KEEP_POINTS: &str = "stop that node, move its directories aside, restart it in the cluster with empty ones, \
    and add its points with `hyperbytedb restore --merge --from OLD_DIRECTORIES` (\"Bring a node back\" in \
    docs/cluster/membership.md)";

/// Checks whether this node may communicate with the sender of a heartbeat.
///
/// # Errors
/// The reason to reject the node.
pub fn check_peer(node: &Node, peer: &Introduction) -> Result<(), ClusterError> {
    let reject = |code, message: String| Err(ClusterError::new(code, message));
    let Some(sender) = &peer.sender else {
        return reject(ErrorCode::Malformed, "the heartbeat has no sender".into());
    };
    let local = node.sender();
    let address = &sender.cluster_addr;

    check_protocol(node, peer)?;

    if sender.node_id == local.node_id {
        let message = format!(
            "{address} and {} both have cluster.node_id {}: give one of them a different id",
            local.cluster_addr, local.node_id
        );
        return reject(ErrorCode::SameNodeId, message);
    }

    if sender.db_id != 0 && sender.db_id == local.db_id {
        let message = format!(
            "{address} and {} have the same catalog id {:016x}: one data directory is a copy of the other; \
             empty the copy, and the cluster will restore its data",
            local.cluster_addr, local.db_id
        );
        return reject(ErrorCode::SameNodeId, message);
    }
    check_duplicate_ids(node, sender)?;

    let both_formed = !sender.cluster_id.is_empty() && !local.cluster_id.is_empty();
    if both_formed && sender.cluster_id != local.cluster_id {
        let message = format!(
            "{address} belongs to another cluster, not to the cluster of {}",
            local.cluster_addr
        );
        return reject(ErrorCode::OtherCluster, message);
    }

    // A departing member is needed until the change that drops it is committed, which may take its own vote.
    let is_departing = node.applied_members().iter().any(|member| {
        member.cluster_addr == *address && [0, member.raft_id].contains(&sender.raft_id)
    });
    let list = node.member_list();
    if !is_departing && (list.has_removed_address(address) || list.has_removed_disk(sender)) {
        let message = format!(
            "{address} was removed from the cluster: stop it, or empty its directories and add it again; to keep points \
             that only it has, {KEEP_POINTS}"
        );
        return reject(ErrorCode::Removed, message);
    }

    Ok(())
}

/// Rejects a sender that shares no protocol number with this node.
fn check_protocol(node: &Node, peer: &Introduction) -> Result<(), ClusterError> {
    let protocol = |it: &Introduction| it.protocol.unwrap_or_default();
    if local_protocol(node).shared_with(protocol(peer)).is_some() {
        return Ok(());
    }

    let local = local_introduction(node);
    let mut nodes = [&local, peer];
    nodes.sort_by_key(|it| protocol(it).max);
    let [older, newer] = nodes;
    let message = format!(
        "{} runs an older version ({}) that knows protocol {}, but {} requires {}: upgrade all nodes through each \
         release in between, or stop all nodes and upgrade them together",
        sender_address(older),
        releases(older),
        protocol(older).max,
        sender_address(newer),
        protocol(newer).min
    );
    Err(ClusterError::new(ErrorCode::Protocol, message))
}

/// Rejects a sender that has the same node id or catalog id as a node at another address. The node that was seen first
/// keeps its place for as long as it sends heartbeats.
fn check_duplicate_ids(node: &Node, sender: &Sender) -> Result<(), ClusterError> {
    let heartbeats = node
        .directory
        .heartbeats_within(node.peer_timeout())
        .into_iter();
    let others = heartbeats.filter_map(|heartbeat| heartbeat.introduction.sender);
    for other in others.filter(|other| other.cluster_addr != sender.cluster_addr) {
        let address = &sender.cluster_addr;
        let other_address = &other.cluster_addr;
        let message = if other.node_id == sender.node_id {
            format!(
                "{address} and {other_address} both have cluster.node_id {}: give one of them a different id or, if \
                 the node has moved, run `hyperbytedb cluster add-node`",
                other.node_id
            )
        } else if other.db_id != 0 && other.db_id == sender.db_id {
            format!(
                "{address} and {other_address} have the same catalog id {:016x}: one data directory is a copy of the other; \
                 empty the copy, and the cluster will restore its data",
                other.db_id
            )
        } else {
            continue;
        };
        return Err(ClusterError::new(ErrorCode::SameNodeId, message));
    }
    Ok(())
}
