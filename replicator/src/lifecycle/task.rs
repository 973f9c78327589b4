//! The task that keeps this node's fence up to date, and removes the node when an operator asks for that.

use std::sync::Arc;
use std::time::Duration;

use proto::ClusterError;
use proto::v1::{Fence, FenceKind};

use super::fencing::{FenceInputs, decide};
use super::{leave, set_fence};
use crate::heartbeat::introduction::is_outranked;
use crate::node::Node;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Never returns.
pub async fn run(node: Arc<Node>) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        if node.leave.start() {
            node.leave.end(leave::run(&node).await);
        }
        if let Err(error) = update_fence(&node).await {
            tracing::debug!(%error, "cannot update the member state; will retry");
        }
    }
}

/// Stores the fence if its kind or its rival has changed. A `Leaving` fence that is seen here is left over from an
/// interrupted removal, because this task has finished any removal that it began.
async fn update_fence(node: &Arc<Node>) -> Result<(), ClusterError> {
    let Some(view) = collect_inputs(node) else {
        return Ok(());
    };
    // A rival that a member reports need not be in this node's configuration. It is contacted directly: if members
    // copied each other's fences, they would keep each other fenced after the rival is gone.
    let peers = view.contacts.iter().map(|contact| &contact.introduction);
    let members = peers.filter(|peer| node.is_same_cluster(peer.sender.as_ref()));
    let reported_fences = members
        .filter(|peer| is_outranked(peer))
        .map(|peer| &peer.fence);
    for fence in reported_fences.chain([&view.fence]).flatten() {
        if fence.kind() == FenceKind::Outranked && !view.list.has_removed_address(&fence.peer) {
            node.directory.add(&fence.peer);
        }
    }
    let fence = decide(&view);
    let fence_kind = |fence: &Option<Fence>| fence.as_ref().map(Fence::kind);
    let is_same_rival = |fence: &Fence| {
        view.fence
            .as_ref()
            .is_some_and(|old| old.peer == fence.peer)
    };
    let kind = fence_kind(&fence);
    let has_new_rival =
        kind == Some(FenceKind::Outranked) && !fence.as_ref().is_some_and(is_same_rival);
    if kind != fence_kind(&view.fence) || has_new_rival {
        return set_fence(node, fence).await;
    }
    match kind {
        Some(FenceKind::Leaving) => leave::withdraw(node).await,
        _ => Ok(()),
    }
}

/// Returns `None` while the fence cannot be decided: the database does not respond or has no cluster, or this process
/// has only just started.
fn collect_inputs(node: &Node) -> Option<FenceInputs> {
    let state = node.database_status.state.borrow().clone();
    let state = state.filter(|state| !state.cluster_id.is_empty())?;
    let raft = node.raft.view.borrow().clone();
    let mut contacts = node.directory.contacts_within(node.peer_timeout());
    contacts.retain(|contact| contact.introduction.log_id != 0);
    // Until its Raft id is known, a node cannot tell whether it is a member under another address.
    if raft.raft_id == 0 && !raft.is_rejoining {
        return None;
    }
    // The first responses alone could make this node's cluster look smaller than its rival.
    if !node.directory.has_contacted_all() {
        return None;
    }
    let applied_members = state.membership.unwrap_or_default().members;
    Some(FenceInputs {
        local: node.sender(),
        applied_index: state.applied.map_or(0, |applied| applied.index),
        list: state.member_list.unwrap_or_default(),
        members: Some(raft.members)
            .filter(|members| !members.is_empty())
            .unwrap_or(applied_members),
        fence: state.fence,
        contacts,
    })
}
