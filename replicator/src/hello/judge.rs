//! Decides whether to accept a node that introduces itself.

use proto::v1::{Introduction, Sender};
use proto::{ClusterError, ErrorCode, PROTOCOL};

use crate::node::Node;

/// Checks whether this node may communicate with a node that introduces itself.
///
/// # Errors
/// The reason to reject the node.
pub fn judge(node: &Node, other: &Introduction) -> Result<(), ClusterError> {
    let refuse = |code, message: String| Err(ClusterError::new(code, message));
    let Some(sender) = &other.sender else {
        return refuse(ErrorCode::Malformed, "the heartbeat has no sender".into());
    };
    let own = node.sender();
    let address = &sender.cluster_addr;
    let speaks = other.protocol.unwrap_or_default();
    if speaks.max < PROTOCOL.0 || speaks.min > PROTOCOL.1 {
        let message = format!(
            "{address} supports protocol versions {} to {}, this node {} to {}: upgrade the older one",
            speaks.min, speaks.max, PROTOCOL.0, PROTOCOL.1
        );
        return refuse(ErrorCode::Protocol, message);
    }
    if sender.node_id == own.node_id {
        let message = format!(
            "{address} and {} both have cluster.node_id {}: give one of them a different id",
            own.cluster_addr, own.node_id
        );
        return refuse(ErrorCode::SameNodeId, message);
    }
    if sender.db_id != 0 && sender.db_id == own.db_id {
        let message = format!(
            "{address} and {} have the same catalog id {:016x}: one data directory is a copy of the other; \
             empty the copy, and the cluster will restore its data",
            own.cluster_addr, own.db_id
        );
        return refuse(ErrorCode::SameNodeId, message);
    }
    check_twins(node, sender)?;
    let both_formed = !sender.cluster_id.is_empty() && !own.cluster_id.is_empty();
    if both_formed && sender.cluster_id != own.cluster_id {
        let message = format!(
            "{address} belongs to another cluster, not to the cluster of {}",
            own.cluster_addr
        );
        return refuse(ErrorCode::OtherCluster, message);
    }
    let state = node.observed.state.borrow();
    let list = state.as_ref().and_then(|state| state.member_list.as_ref());
    let is_removed = list.is_some_and(|list| {
        list.removed.iter().any(|removed| {
            let is_disk = removed.db_id != 0 && removed.db_id == sender.db_id
                || removed.raft_id != 0 && removed.raft_id == sender.raft_id;
            removed.cluster_addr == *address || is_disk
        })
    });
    if is_removed {
        let message =
            format!("{address} was removed from the cluster: add it again with an empty disk");
        return refuse(ErrorCode::Removed, message);
    }
    Ok(())
}

/// Rejects a node that has the id or the catalog of a node at another address. The node that came first is trusted as
/// long as it sends heartbeats.
fn check_twins(node: &Node, sender: &Sender) -> Result<(), ClusterError> {
    let heard = node.directory.heard_within(node.silence()).into_iter();
    let others = heard.filter_map(|heard| heard.introduction.sender);
    for other in others.filter(|other| other.cluster_addr != sender.cluster_addr) {
        let (one, two) = (&sender.cluster_addr, &other.cluster_addr);
        let message = if other.node_id == sender.node_id {
            format!(
                "{one} and {two} both have cluster.node_id {}: give one of them a different id",
                other.node_id
            )
        } else if other.db_id != 0 && other.db_id == sender.db_id {
            format!(
                "{one} and {two} have the same catalog id {:016x}: one data directory is a copy of the other; \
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
