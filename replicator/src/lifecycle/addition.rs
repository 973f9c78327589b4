//! Adds a node, or changes its address, at an operator's command.
//!
//! The command commits an entry in the member list. A node that responds is checked first, so that the operator learns
//! at once why it could never join. One that does not respond is listed anyway, since it may be started later.

use std::sync::Arc;
use std::time::Duration;

use proto::v1::change::Kind;
use proto::v1::{ChangeMembersResponse, Introduction, ListedMember, RemovedMember, SetMembers};
use proto::{ClusterError, ErrorCode};
use tokio::time::Instant;

use super::{find_by_id, refusal, sender_at};
use crate::heartbeat::admission::KEEP_POINTS;
use crate::heartbeat::probe;
use crate::node::Node;
use crate::schema::no_leader::no_leader_message;
use crate::schema::propose::propose_internal;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Longest wait for an added node to respond.
const NEW_NODE_TIMEOUT: Duration = Duration::from_secs(5);

/// Lists a node as added. The leader then makes it a member.
///
/// # Errors
/// When the node cannot join, or there is no leader.
pub async fn add(
    node: &Arc<Node>,
    member: ListedMember,
) -> Result<ChangeMembersResponse, ClusterError> {
    let address = member.cluster_addr.clone();
    let mut change = plan_addition(node, member.clone()).await?;
    if address != node.address() {
        let peer = probe::introduce(node, &address).await?;
        let obstacle = match &peer {
            Some(peer) => join_obstacle(node, &member, peer),
            None => address_conflict(node, &member),
        };
        if let Some(obstacle) = obstacle {
            return Err(refusal(format!("{address} cannot be added: {obstacle}")));
        }
        if peer.is_none() {
            // The address may be mistyped. The leader removes the old one when the node responds at the new one.
            change.remove.clear();
        }
    }
    let was_member = node.is_member_address(&address)
        || (change.remove.iter()).any(|old| node.is_member_address(&old.cluster_addr));
    propose_internal(node, Kind::SetMembers(change)).await?;
    Ok(ChangeMembersResponse {
        was_member,
        is_heard: wait_for_heartbeat(node, &address).await,
        ..ChangeMembersResponse::default()
    })
}

/// The reason why a running node would never join if it were added.
fn join_obstacle(node: &Node, member: &ListedMember, peer: &Introduction) -> Option<String> {
    let sender = peer.sender.as_ref()?;
    let remedy = format!("empty its directories first; to keep its points, {KEEP_POINTS}");
    let is_foreign = !sender.cluster_id.is_empty() && !node.is_same_cluster(Some(sender));
    if (sender.node_id, &sender.cluster_addr) != (member.node_id, &member.cluster_addr) {
        Some(format!(
            "it has cluster.node_id {} and cluster.cluster_addr {}",
            sender.node_id, sender.cluster_addr
        ))
    } else if is_foreign {
        Some(format!("it belongs to another cluster: {remedy}"))
    } else if peer.has_own_schema {
        Some(format!("it has databases or users of its own: {remedy}"))
    } else if node.member_list().has_removed_disk(sender)
        && !node.is_member_address(&sender.cluster_addr)
    {
        Some(format!("it was removed from this cluster: {remedy}"))
    } else {
        None
    }
}

/// The reason against adding a node that does not respond: its address belongs to a member with another id.
fn address_conflict(node: &Node, member: &ListedMember) -> Option<String> {
    let address = &member.cluster_addr;
    let other_id = sender_at(node, address)?.node_id;
    (other_id != member.node_id && node.is_member_address(address))
        .then(|| format!("it is the address of node {other_id}: remove that node first"))
}

/// Waits for an added node, and returns whether it responds.
async fn wait_for_heartbeat(node: &Node, address: &str) -> bool {
    let deadline = Instant::now() + NEW_NODE_TIMEOUT;
    while address != node.address() && node.directory.last_heartbeat(address).is_none() {
        if Instant::now() >= deadline {
            return false;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    true
}

/// Plans the addition of a node. If its id is already known at another address, the node has moved and kept its disks.
/// The plan then also removes the old address, after waiting for the heartbeats from there to stop.
async fn plan_addition(node: &Node, new_member: ListedMember) -> Result<SetMembers, ClusterError> {
    if !(1..=proto::ids::MAX_NODE_ID).contains(&new_member.node_id) {
        return Err(refusal(format!(
            "node_id {}: must be 1 to 1023",
            new_member.node_id
        )));
    }
    if let Err(errors) = proto::config::parse_peers(&new_member.cluster_addr, false) {
        let messages: Vec<_> = errors.iter().map(ToString::to_string).collect();
        return Err(refusal(messages.join("; ")));
    }
    let deadline = Instant::now() + node.peer_timeout() + POLL_INTERVAL;
    while let Some(address) = duplicate_id_address(node, &new_member) {
        if Instant::now() >= deadline {
            return Err(refusal(format!(
                "node_id {} is in use by the running node {address}: stop it if this is the same node, or give the \
                 new node a different id",
                new_member.node_id
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    if node.raft.view.borrow().members.is_empty() {
        // The old address of a moved node is recorded only in the Raft membership, which is not known yet.
        return Err(ClusterError::new(
            ErrorCode::NoLeader,
            no_leader_message(node),
        ));
    }
    let old_address =
        previous_address(node, &new_member).filter(|address| *address != new_member.cluster_addr);
    Ok(SetMembers {
        remove: old_address
            .map(|address| address_removal(new_member.node_id, address))
            .into_iter()
            .collect(),
        add: vec![new_member],
        ..SetMembers::default()
    })
}

/// Returns another address from which a node with the same id has sent a heartbeat recently.
fn duplicate_id_address(node: &Node, new_member: &ListedMember) -> Option<String> {
    let heartbeats = node
        .directory
        .heartbeats_within(node.peer_timeout())
        .into_iter();
    let senders = heartbeats.filter_map(|heartbeat| heartbeat.introduction.sender);
    let mut nodes = senders.chain([node.sender()]);
    let other = nodes.find(|sender| {
        sender.node_id == new_member.node_id && sender.cluster_addr != new_member.cluster_addr
    });
    other.map(|sender| sender.cluster_addr)
}

/// Returns the previous address of the node being added. If that is this node, the address comes from the Raft
/// membership.
fn previous_address(node: &Node, new_member: &ListedMember) -> Option<String> {
    if new_member.cluster_addr != node.address() {
        return find_by_id(node, new_member.node_id).map(|sender| sender.cluster_addr);
    }
    let raft = node.raft.view.borrow();
    let mut members = raft.members.iter();
    let local_member = members.find(|member| member.raft_id == raft.raft_id)?;
    Some(local_member.cluster_addr.clone())
}

/// Builds a removal that names only an address and no disk ids, so that the node may rejoin with the same disks.
fn address_removal(node_id: u32, cluster_addr: String) -> RemovedMember {
    RemovedMember {
        cluster_addr,
        node_id,
        ..RemovedMember::default()
    }
}
