//! Adds and removes nodes at an operator's command.

use std::sync::Arc;
use std::time::Duration;

use proto::v1::change::Kind;
use proto::v1::{
    Change, ChangeMembersRequest, ChangeMembersResponse, ListedMember, ProposeRequest,
    RemovedMember, Sender, SetMembers, change_members_request,
};
use proto::{ClusterError, ErrorCode};
use tokio::time::Instant;

use super::no_leader::no_leader_message;
use super::propose;
use crate::database_monitor::refresh_state;
use crate::node::Node;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Longest wait for an added node to respond.
const NEW_NODE_TIMEOUT: Duration = Duration::from_secs(5);

/// Updates the list of added and removed nodes. The leader then changes the members accordingly.
///
/// # Errors
/// When the change is impossible, or there is no leader.
pub async fn change_members(
    node: &Arc<Node>,
    request: ChangeMembersRequest,
) -> Result<ChangeMembersResponse, ClusterError> {
    let reject = |message: String| ClusterError::new(ErrorCode::MembersRefused, message);
    let view = node.raft.view.borrow().clone();
    let update = match request.change {
        Some(change_members_request::Change::Add(new_member)) => {
            plan_addition(node, new_member).await?
        }
        Some(change_members_request::Change::Remove(node_id)) => {
            plan_removal(node, node_id, &request.remove_addr)?
        }
        None => return Err(reject("the request names no node to add or remove".into())),
    };
    let affected_addresses: Vec<String> = update
        .add
        .iter()
        .map(|added| added.cluster_addr.clone())
        .chain(
            update
                .remove
                .iter()
                .map(|removed| removed.cluster_addr.clone()),
        )
        .collect();
    let is_affected = |address: &String| affected_addresses.contains(address);
    let was_member = view
        .members
        .iter()
        .any(|member| is_affected(&member.cluster_addr));
    let added_address = update
        .add
        .first()
        .map(|added_address| added_address.cluster_addr.clone());
    let is_removal = added_address.is_none();
    let change = Change {
        pins: Vec::new(),
        kind: Some(Kind::SetMembers(update)),
    };
    let proposal = ProposeRequest {
        request_id: propose::new_request_id(node).into(),
        change: Some(change),
        ..ProposeRequest::default()
    };
    propose::propose(node, proposal).await?;
    refresh_state(node).await;
    let is_reachable = match added_address {
        Some(address) => wait_for_heartbeat(node, &address).await,
        None => true,
    };
    let node_id_at = |address: &str| {
        if address == node.address() {
            node.config.cluster.node_id
        } else {
            let heartbeat = node.directory.last_heartbeat(address);
            let sender = heartbeat.and_then(|heartbeat| heartbeat.introduction.sender);
            sender.map_or(0, |sender| sender.node_id)
        }
    };
    let voters = view.members.iter().filter(|member| member.voter);
    let remaining = voters.filter(|member| !is_removal || !is_affected(&member.cluster_addr));
    Ok(ChangeMembersResponse {
        leader_node_id: node_id_at(&view.leader_addr),
        was_member,
        remaining_voters: remaining
            .map(|member| node_id_at(&member.cluster_addr))
            .collect(),
        is_heard: is_reachable,
    })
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
    let reject = |message: String| ClusterError::new(ErrorCode::MembersRefused, message);
    if !(1..=proto::ids::MAX_NODE_ID).contains(&new_member.node_id) {
        return Err(reject(format!(
            "node_id {}: must be 1 to 1023",
            new_member.node_id
        )));
    }
    if let Err(errors) = proto::config::parse_peers(&new_member.cluster_addr, false) {
        let messages: Vec<_> = errors.iter().map(ToString::to_string).collect();
        return Err(reject(messages.join("; ")));
    }
    let deadline = Instant::now() + node.peer_timeout() + POLL_INTERVAL;
    while let Some(address) = conflicting_address(node, &new_member) {
        if Instant::now() >= deadline {
            return Err(reject(format!(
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
    })
}

/// Returns another address from which a node with the same id has sent a heartbeat recently.
fn conflicting_address(node: &Node, new_member: &ListedMember) -> Option<String> {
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

/// Finds a node by id among this node, the peers that have sent a heartbeat, and the nodes that an operator has added.
fn find_by_id(node: &Node, node_id: u32) -> Option<Sender> {
    let peers = node.directory.peers().into_iter();
    let heartbeats = peers.filter_map(|peer| node.directory.last_heartbeat(&peer.address));
    let senders = heartbeats.filter_map(|heartbeat| heartbeat.introduction.sender);
    let mut nodes = std::iter::once(node.sender()).chain(senders);
    if let Some(sender) = nodes.find(|sender| sender.node_id == node_id) {
        return Some(sender);
    }
    let state = node.database_status.state.borrow();
    let added = &state.as_ref()?.member_list.as_ref()?.added;
    let member = added.iter().find(|member| member.node_id == node_id)?;
    Some(Sender {
        cluster_addr: member.cluster_addr.clone(),
        node_id,
        ..Sender::default()
    })
}

/// Finds the member at an address, unless it is known to have an id other than `node_id`. This also works for a member
/// that has not sent a heartbeat since this process started.
fn find_by_address(node: &Node, node_id: u32, address: &str) -> Option<Sender> {
    let known_sender = if address == node.address() {
        Some(node.sender())
    } else {
        node.directory
            .last_heartbeat(address)
            .and_then(|heartbeat| heartbeat.introduction.sender)
    };
    if let Some(sender) = known_sender {
        return (sender.node_id == node_id).then_some(sender);
    }
    let raft = node.raft.view.borrow();
    let mut members = raft.members.iter();
    let member = members.find(|member| member.cluster_addr == address)?;
    Some(Sender {
        cluster_addr: member.cluster_addr.clone(),
        node_id,
        ..Sender::default()
    })
}

fn plan_removal(node: &Node, node_id: u32, address: &str) -> Result<SetMembers, ClusterError> {
    let reject = |message: String| ClusterError::new(ErrorCode::MembersRefused, message);
    let view = node.raft.view.borrow().clone();
    let target = match address {
        "" => find_by_id(node, node_id),
        address => find_by_address(node, node_id, address),
    };
    let target = target.ok_or_else(|| {
        let members = view.members.iter();
        let members: Vec<&str> = members.map(|member| member.cluster_addr.as_str()).collect();
        let location = match address {
            "" => String::new(),
            address => format!(" at {address}"),
        };
        reject(format!(
            "no node with node_id {node_id} found{location}: specify its address from the member list: {}",
            members.join(", ")
        ))
    })?;
    let voter_count = view.members.iter().filter(|member| member.voter).count();
    let is_voter =
        |member: &&proto::v1::Member| member.voter && member.cluster_addr == target.cluster_addr;
    let member = view.members.iter().find(is_voter);
    if member.is_some() && voter_count <= 1 {
        return Err(reject(
            "cannot remove the last voter: a cluster needs at least one".into(),
        ));
    }
    let heartbeats = node
        .directory
        .heartbeats_within(node.peer_timeout())
        .into_iter();
    let mut senders = heartbeats.filter_map(|heartbeat| heartbeat.introduction.sender);
    let has_moved = senders
        .any(|sender| sender.db_id == target.db_id && sender.cluster_addr != target.cluster_addr);
    let removed = if has_moved {
        address_removal(node_id, target.cluster_addr)
    } else {
        RemovedMember {
            raft_id: member.map_or(target.raft_id, |member| member.raft_id),
            db_id: target.db_id,
            node_id,
            cluster_addr: target.cluster_addr,
        }
    };
    Ok(SetMembers {
        add: Vec::new(),
        remove: vec![removed],
    })
}
