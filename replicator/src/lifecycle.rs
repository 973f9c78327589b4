//! How a node enters and leaves the service of a cluster.
//!
//! # The fence
//!
//! A database derives its member state from what it stores (`proto::member`). The one part that it cannot know by
//! itself is the *fence*: the reason why it must not serve although it has a cluster id. `fencing` decides the fence
//! from the responses to heartbeats, and `precedence` decides which of two clusters yields. Silence never changes the
//! fence, so a partition neither fences a node nor lifts a fence.
//!
//! # Joining
//!
//! An operator's command only puts a node on the member list (`addition`). The leader then makes it a member.
//!
//! # Leaving
//!
//! A node gives up its membership only after the other members have fetched its points (`leave`, `fetch`). It is fenced
//! throughout, so that it cannot acknowledge a write that would stay behind.
//!
//! One `task` both decides the fence and carries out the departure, so the fence cannot be lifted meanwhile. An
//! operator's command only polls (`removal`), and can be interrupted and repeated at any time.

pub mod accept_loss;
pub mod addition;
pub mod fencing;
pub mod fetch;
pub mod leave;
pub mod precedence;
pub mod removal;
pub mod task;

use std::sync::Arc;

use proto::v1::change_members_request::Change;
use proto::v1::{ChangeMembersRequest, ChangeMembersResponse, Fence, Sender};
use proto::{ClusterError, ErrorCode};

use crate::database_monitor::refresh_state;
use crate::node::Node;

/// Takes the next step in adding or removing a node. The change is complete when the response has no progress.
///
/// # Errors
/// When the change is impossible or would lose points, or there is no leader.
pub async fn change_members(
    node: &Arc<Node>,
    request: ChangeMembersRequest,
) -> Result<ChangeMembersResponse, ClusterError> {
    let mut response = match request.change.clone() {
        Some(Change::Add(member)) => addition::add(node, member).await?,
        Some(Change::Remove(node_id) | Change::ConfirmRemoval(node_id)) => {
            removal::step(node, node_id, &request).await?
        }
        None => return Err(refusal("the request names no node to add or remove")),
    };
    let view = node.raft.view.borrow().clone();
    let node_id_at = |address: &str| sender_at(node, address).map_or(0, |sender| sender.node_id);
    let list = node.member_list();
    let voters = view.members.iter().filter(|member| member.voter);
    let remaining = voters.filter(|member| !list.has_removed_address(&member.cluster_addr));
    response.leader_node_id = node_id_at(&view.leader_addr);
    response.remaining_voters = remaining
        .map(|member| node_id_at(&member.cluster_addr))
        .collect();
    Ok(response)
}

fn refusal(message: impl Into<String>) -> ClusterError {
    ClusterError::new(ErrorCode::MembersRefused, message)
}

/// The identity that the node at an address has last reported.
fn sender_at(node: &Node, address: &str) -> Option<Sender> {
    if address == node.address() {
        return Some(node.sender());
    }
    node.directory.last_heartbeat(address)?.introduction.sender
}

/// Finds a node by id among this node, the peers that have sent a heartbeat, and the nodes that an operator has added.
/// An address that was removed comes last, because the node may have moved.
fn find_by_id(node: &Node, node_id: u32) -> Option<Sender> {
    let list = node.member_list();
    let peers = node.directory.peers();
    let addresses = peers.iter().map(|peer| peer.address.as_str());
    let reported = std::iter::once(node.address())
        .chain(addresses)
        .filter_map(|address| sender_at(node, address));
    let added = list.added.iter().map(|member| Sender {
        cluster_addr: member.cluster_addr.clone(),
        node_id: member.node_id,
        ..Sender::default()
    });
    let with_id = reported
        .chain(added)
        .filter(|sender| sender.node_id == node_id);
    with_id.min_by_key(|sender| list.has_removed_address(&sender.cluster_addr))
}

/// Stores the fence in the database. The cached state is refreshed even after an error, since the fence may have been
/// stored.
async fn set_fence(node: &Node, fence: Option<Fence>) -> Result<(), ClusterError> {
    let stored = node.database.set_fence(fence).await;
    refresh_state(node).await;
    stored
}
