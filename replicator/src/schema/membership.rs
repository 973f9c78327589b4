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

use super::propose;
use super::vacancy::no_leader;
use crate::database_monitor::refresh;
use crate::node::Node;

const LOOK_EACH: Duration = Duration::from_millis(250);
/// Longest wait for an added node to respond.
const ANSWER: Duration = Duration::from_secs(5);

/// Updates the list of added and removed nodes. The leader then changes the members accordingly.
///
/// # Errors
/// When the change is impossible, or there is no leader.
pub async fn change_members(
    node: &Arc<Node>,
    request: ChangeMembersRequest,
) -> Result<ChangeMembersResponse, ClusterError> {
    let refused = |message: String| ClusterError::new(ErrorCode::MembersRefused, message);
    let view = node.raft.view.borrow().clone();
    let set = match request.change {
        Some(change_members_request::Change::Add(added)) => add(node, added).await?,
        Some(change_members_request::Change::Remove(node_id)) => {
            remove(node, node_id, &request.remove_addr)?
        }
        None => return Err(refused("the request names no node to add or remove".into())),
    };
    let touched: Vec<String> = set
        .add
        .iter()
        .map(|added| added.cluster_addr.clone())
        .chain(
            set.remove
                .iter()
                .map(|removed| removed.cluster_addr.clone()),
        )
        .collect();
    let is_touched = |address: &String| touched.contains(address);
    let was_member = view
        .members
        .iter()
        .any(|member| is_touched(&member.cluster_addr));
    let added = set.add.first().map(|added| added.cluster_addr.clone());
    let removes = added.is_none();
    let change = Change {
        pins: Vec::new(),
        kind: Some(Kind::SetMembers(set)),
    };
    let proposal = ProposeRequest {
        request_id: propose::new_request_id(node).into(),
        change: Some(change),
        ..ProposeRequest::default()
    };
    propose::propose(node, proposal).await?;
    refresh(node).await;
    let is_heard = match added {
        Some(address) => wait_for(node, &address).await,
        None => true,
    };
    let id_of = |address: &str| match address == node.address() {
        true => node.config.cluster.node_id,
        false => {
            let heard = node.directory.last_heard(address);
            let sender = heard.and_then(|heard| heard.introduction.sender);
            sender.map_or(0, |sender| sender.node_id)
        }
    };
    let voters = view.members.iter().filter(|member| member.voter);
    let stays = voters.filter(|member| !removes || !is_touched(&member.cluster_addr));
    Ok(ChangeMembersResponse {
        leader_node_id: id_of(&view.leader_addr),
        was_member,
        remaining_voters: stays.map(|member| id_of(&member.cluster_addr)).collect(),
        is_heard,
    })
}

/// Waits for an added node, and returns whether it responds.
async fn wait_for(node: &Node, address: &str) -> bool {
    let until = Instant::now() + ANSWER;
    while address != node.address() && node.directory.last_heard(address).is_none() {
        if Instant::now() >= until {
            return false;
        }
        tokio::time::sleep(LOOK_EACH).await;
    }
    true
}

/// Adds a node. If its node id was known at another address, the node has moved with its disks. The old address is
/// removed once its heartbeats stop.
async fn add(node: &Node, added: ListedMember) -> Result<SetMembers, ClusterError> {
    let refused = |message: String| ClusterError::new(ErrorCode::MembersRefused, message);
    if !(1..=proto::ids::NODE_ID_MAX).contains(&added.node_id) {
        return Err(refused(format!(
            "node_id {}: must be 1 to 1023",
            added.node_id
        )));
    }
    if let Err(errors) = proto::config::parse_peers(&added.cluster_addr, false) {
        let told: Vec<_> = errors.iter().map(ToString::to_string).collect();
        return Err(refused(told.join("; ")));
    }
    let until = Instant::now() + node.silence() + LOOK_EACH;
    while let Some(address) = heard_elsewhere(node, &added) {
        if Instant::now() >= until {
            return Err(refused(format!(
                "node_id {} is in use by the running node {address}: stop it if this is the same node, or give the \
                 new node a different id",
                added.node_id
            )));
        }
        tokio::time::sleep(LOOK_EACH).await;
    }
    if node.raft.view.borrow().members.is_empty() {
        // Only the membership knows the old address of a moved node.
        return Err(ClusterError::new(ErrorCode::NoLeader, no_leader(node)));
    }
    let before = address_before(node, &added).filter(|address| *address != added.cluster_addr);
    Ok(SetMembers {
        remove: before
            .map(|address| place(added.node_id, address))
            .into_iter()
            .collect(),
        add: vec![added],
    })
}

/// Another address from which the node id has sent a heartbeat recently.
fn heard_elsewhere(node: &Node, added: &ListedMember) -> Option<String> {
    let heard = node.directory.heard_within(node.silence()).into_iter();
    let senders = heard.filter_map(|heard| heard.introduction.sender);
    let mut all = senders.chain([node.sender()]);
    let other = all.find(|sender| {
        sender.node_id == added.node_id && sender.cluster_addr != added.cluster_addr
    });
    other.map(|sender| sender.cluster_addr)
}

/// The previous address of an added node. This node finds its own in the Raft membership.
fn address_before(node: &Node, added: &ListedMember) -> Option<String> {
    if added.cluster_addr != node.address() {
        return by_number(node, added.node_id).map(|known| known.cluster_addr);
    }
    let raft = node.raft.view.borrow();
    let mut members = raft.members.iter();
    let own = members.find(|member| member.raft_id == raft.raft_id)?;
    Some(own.cluster_addr.clone())
}

/// Removes only an address, because the disks of its node may return.
fn place(node_id: u32, cluster_addr: String) -> RemovedMember {
    RemovedMember {
        cluster_addr,
        node_id,
        ..RemovedMember::default()
    }
}

/// The node with an id: this one, one that has sent a heartbeat, or one that was added by command.
fn by_number(node: &Node, node_id: u32) -> Option<Sender> {
    let heard = node.directory.peers().into_iter();
    let heard = heard.filter_map(|peer| node.directory.last_heard(&peer.address));
    let senders = heard.filter_map(|heard| heard.introduction.sender);
    let mut known = std::iter::once(node.sender()).chain(senders);
    if let Some(sender) = known.find(|sender| sender.node_id == node_id) {
        return Some(sender);
    }
    let state = node.observed.state.borrow();
    let added = &state.as_ref()?.member_list.as_ref()?.added;
    let listed = added.iter().find(|listed| listed.node_id == node_id)?;
    Some(Sender {
        cluster_addr: listed.cluster_addr.clone(),
        node_id,
        ..Sender::default()
    })
}

/// The member at an address, unless it is known to have another id. It may not have sent a heartbeat since this
/// process started.
fn by_address(node: &Node, node_id: u32, address: &str) -> Option<Sender> {
    let heard = match address == node.address() {
        true => Some(node.sender()),
        false => node
            .directory
            .last_heard(address)
            .and_then(|heard| heard.introduction.sender),
    };
    if let Some(sender) = heard {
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

fn remove(node: &Node, node_id: u32, address: &str) -> Result<SetMembers, ClusterError> {
    let refused = |message: String| ClusterError::new(ErrorCode::MembersRefused, message);
    let view = node.raft.view.borrow().clone();
    let removed = match address {
        "" => by_number(node, node_id),
        address => by_address(node, node_id, address),
    };
    let removed = removed.ok_or_else(|| {
        let members = view.members.iter();
        let members: Vec<&str> = members.map(|member| member.cluster_addr.as_str()).collect();
        let place = match address {
            "" => String::new(),
            address => format!(" at {address}"),
        };
        refused(format!(
            "no node with node_id {node_id} found{place}: specify its address from the member list: {}",
            members.join(", ")
        ))
    })?;
    let voters = view.members.iter().filter(|member| member.voter).count();
    let is_voter =
        |member: &&proto::v1::Member| member.voter && member.cluster_addr == removed.cluster_addr;
    let member = view.members.iter().find(is_voter);
    if member.is_some() && voters <= 1 {
        return Err(refused(
            "cannot remove the last voter: a cluster needs at least one".into(),
        ));
    }
    let heard = node.directory.heard_within(node.silence()).into_iter();
    let mut senders = heard.filter_map(|heard| heard.introduction.sender);
    let has_moved = senders
        .any(|sender| sender.db_id == removed.db_id && sender.cluster_addr != removed.cluster_addr);
    let removed = match has_moved {
        true => place(node_id, removed.cluster_addr),
        false => RemovedMember {
            raft_id: member.map_or(removed.raft_id, |member| member.raft_id),
            db_id: removed.db_id,
            node_id,
            cluster_addr: removed.cluster_addr,
        },
    };
    Ok(SetMembers {
        add: Vec::new(),
        remove: vec![removed],
    })
}
