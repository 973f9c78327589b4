//! Removes a node at an operator's command. Each call examines the cluster afresh and takes one step.
//!
//! A running member removes itself (`leave`). This node proposes the removal only for a node that has none of the
//! cluster's points, or that is gone. A node counts as gone if neither its replicator nor its database responds, and no
//! live member has a recent heartbeat from it. Only that case can lose points, and the response then has a warning.

use std::sync::Arc;
use std::time::Duration;

use proto::v1::change::Kind;
use proto::v1::change_members_request::Change;
use proto::v1::{
    ChangeMembersRequest, ChangeMembersResponse, FenceKind, Introduction, LeaveRequest, NodeState,
    RemovedMember, Sender, SetMembers,
};
use proto::{ClusterError, ErrorCode};
use tokio::time::Instant;

use super::{find_by_id, refusal, sender_at};
use crate::anti_entropy::replica::peer_client;
use crate::anti_entropy::task::live_members;
use crate::database_monitor::refresh_state;
use crate::heartbeat;
use crate::heartbeat::admission::KEEP_POINTS;
use crate::heartbeat::introduction::{is_empty, local_introduction, sender_address};
use crate::heartbeat::probe::{DatabaseReply, ask_database};
use crate::node::Node;
use crate::schema::no_leader::no_leader_message;
use crate::schema::propose::propose_internal;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The time allowed for Raft to drop a removed member, which may first have to hand over leadership.
const DEPARTURE_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of low bits in a version that follow its millisecond timestamp.
const VERSION_TIME_SHIFT: u32 = 22;

/// The state of a removal after a step.
enum RemovalState {
    /// What the removal is waiting for, as a text for the operator.
    InProgress(String),
    /// The member list has the removal. Raft may not have dropped the member yet.
    Committed,
}

impl RemovalState {
    /// Interprets the report of a node that removes itself. It has no progress once the removal is committed.
    fn from_progress(progress: Option<String>) -> Self {
        progress.map_or(Self::Committed, Self::InProgress)
    }
}

/// Takes the next step in removing a node.
///
/// # Errors
/// When the removal would lose points or the majority, or there is no leader.
pub async fn step(
    node: &Arc<Node>,
    node_id: u32,
    request: &ChangeMembersRequest,
) -> Result<ChangeMembersResponse, ClusterError> {
    refresh_state(node).await;
    let target = find_target(node, node_id, &request.remove_addr)?;
    let address = target.cluster_addr.as_str();
    let mut response = ChangeMembersResponse {
        was_member: node.is_member_address(address),
        is_heard: true,
        ..ChangeMembersResponse::default()
    };
    let state = if node.member_list().has_removed_address(address) {
        RemovalState::Committed
    } else if matches!(request.change, Some(Change::ConfirmRemoval(_))) {
        return Err(refusal(format!("{address} has not been removed")));
    } else {
        advance(node, &target).await?
    };
    match state {
        RemovalState::InProgress(progress) => response.progress = progress,
        RemovalState::Committed => {
            let departed = await_departure(node, address).await;
            let current = find_by_id(node, node_id).map(|sender| sender.cluster_addr);
            let current = current.filter(|other| other != address && node.is_member_address(other));
            response.member_addr = current.unwrap_or_default();
            let mut removed = node.member_list().removed.into_iter();
            if removed.any(|old| old.cluster_addr == address && old.was_silent) {
                response.warning = loss_warning(node, address);
            }
            departed.map_err(|reason| {
                let message = format!("the removal is committed, but not complete: {reason}");
                let message = [message, response.warning.clone()].join(". ");
                ClusterError::new(ErrorCode::OutcomeUnknown, message)
            })?;
        }
    }
    Ok(response)
}

/// Takes a step for a node whose removal is not committed yet.
async fn advance(node: &Arc<Node>, target: &Sender) -> Result<RemovalState, ClusterError> {
    let address = target.cluster_addr.as_str();
    if address == node.address() {
        return Ok(RemovalState::from_progress(node.leave.poll()?));
    }

    // The last heartbeat may date from before the node joined or stopped.
    heartbeat::contact(node, &node.directory.peer_address(address)).await;
    let contacts = node.directory.contacts_within(node.peer_timeout());
    let Some(contact) = contacts.iter().find(|contact| contact.address == address) else {
        return remove_silent(node, target).await;
    };

    let peer = &contact.introduction;
    // A replicator reports no WAL id while its database does not respond.
    if peer.log_id == 0 {
        return Err(half_running_error(address, "replicator", "database"));
    }

    if !node.is_same_cluster(peer.sender.as_ref()) {
        let raft_id = peer.sender.as_ref().map_or(0, |sender| sender.raft_id);
        let members = node.raft.view.borrow().members.clone();
        if is_empty(peer) && members.iter().any(|member| member.raft_id == raft_id) {
            // It may begin to take writes at any moment.
            return Ok(RemovalState::InProgress(format!(
                "{address} is still joining"
            )));
        }

        let serves_our_clients = peer.peers.iter().any(|other| other == node.address())
            && matches!(
                peer.state(),
                NodeState::Active | NodeState::Draining | NodeState::Syncing
            );
        if serves_our_clients {
            return Err(refusal(format!(
                "{address} serves another cluster, and would go on doing so: stop it first"
            )));
        }

        check_remaining(node, address)?;
        commit(node, address_removal(target)).await?;
        return Ok(RemovalState::Committed);
    }

    let message = LeaveRequest {
        sender: Some(node.sender()),
    };
    let request = node.directory.request(message, REQUEST_TIMEOUT);
    let response = peer_client(node, address)?.leave(request).await;
    match response.map_err(ClusterError::from) {
        Ok(response) => {
            let progress = response.into_inner().progress;
            Ok(RemovalState::from_progress(
                Some(progress).filter(|text| !text.is_empty()),
            ))
        }
        Err(error) => Err(ClusterError::new(error.code, format!("{address}: {error}"))),
    }
}

/// The refusal for a node of which only one process responds. `running` and `stopped` name the two processes.
fn half_running_error(address: &str, running: &str, stopped: &str) -> ClusterError {
    refusal(format!(
        "the {running} of {address} is running, but its {stopped} does not respond, so points that only this node has \
         would be lost: start its {stopped}. If the node is gone for good, stop its {running} too"
    ))
}

/// Removes a node whose replicator does not respond, once it is clear that the node is gone.
async fn remove_silent(node: &Arc<Node>, target: &Sender) -> Result<RemovalState, ClusterError> {
    let address = target.cluster_addr.as_str();
    let timeout = node.peer_timeout();
    let peer = node.directory.peer_address(address);
    let database_responds = ask_database(node, &peer).await != DatabaseReply::Silent;
    let has_recent_heartbeat = node.directory.heard_within(timeout).contains(&peer.address);
    let is_silent =
        !has_recent_heartbeat && node.directory.outage_reason(address, timeout).is_some();

    if database_responds
        && node
            .directory
            .outage_reason(address, Duration::ZERO)
            .is_some()
    {
        return Err(half_running_error(address, "database", "replicator"));
    }
    check_remaining(node, address)?;

    let mut members = live_members(node).into_iter();
    let witness = members.find(|member| member.hears.contains(&peer.address));
    match (is_silent, witness) {
        (true, None) => {}
        // A witness may have heard the node a little later, and its own heartbeat takes a while.
        (true, Some(witness)) if node.directory.outage_reason(address, 2 * timeout).is_some() => {
            return Err(refusal(format!(
                "this node cannot reach {address}, but {} can: run the command there",
                sender_address(&witness)
            )));
        }
        _ => {
            return Ok(RemovalState::InProgress(format!(
                "{address} does not respond; waiting to see whether it is gone"
            )));
        }
    }

    let members = node.raft.view.borrow().members.clone();
    let member = members.iter().find(|member| member.cluster_addr == address);
    let removed = RemovedMember {
        raft_id: member.map_or(target.raft_id, |member| member.raft_id),
        db_id: target.db_id,
        was_silent: member.is_some(),
        ..address_removal(target)
    };

    let has_moved = |peer: &Introduction| {
        let sender = peer.sender.as_ref();
        sender.is_some_and(|sender| sender.db_id == target.db_id)
    };
    if node.live_cluster_peers().iter().any(has_moved) {
        commit(node, address_removal(target)).await?;
        return Ok(RemovalState::Committed);
    }
    commit(node, removed).await?;
    Ok(RemovalState::Committed)
}

/// Tells the operator which points may be lost with a node that was removed while it was silent.
fn loss_warning(node: &Node, address: &str) -> String {
    let heartbeat = node.directory.last_heartbeat(address);
    let settled = heartbeat.map_or(0, |heartbeat| heartbeat.introduction.settled_version);
    let loss = match settled >> VERSION_TIME_SHIFT {
        _ if !has_complete_member(node, address) => {
            "any of its points may be lost: no remaining member has finished copying them"
                .to_string()
        }
        _ if !staying_members(node, address)
            .iter()
            .any(|member| member.is_whole) =>
        {
            "any of its writes may be lost: every remaining member lacks some".to_string()
        }
        0 => "writes that it had acknowledged but not replicated may be lost".to_string(),
        settled_ms => {
            let age_secs = node.clock.now_ms().saturating_sub(settled_ms) / 1000 + 1;
            format!("writes that it has acknowledged in the last {age_secs} s may be lost")
        }
    };
    format!("{address} did not respond, so {loss}. To recover them from its disks, {KEEP_POINTS}")
}

/// A removal that names no disks, so that the node may join with them at another address.
fn address_removal(target: &Sender) -> RemovedMember {
    RemovedMember {
        cluster_addr: target.cluster_addr.clone(),
        node_id: target.node_id,
        ..RemovedMember::default()
    }
}

async fn commit(node: &Arc<Node>, removed: RemovedMember) -> Result<(), ClusterError> {
    let change = SetMembers {
        remove: vec![removed],
        ..SetMembers::default()
    };
    propose_internal(node, Kind::SetMembers(change)).await
}

/// This node and the responding members whose databases are running, except those that are departing.
fn staying_members(node: &Node, departing: &str) -> Vec<Introduction> {
    let list = node.member_list();
    let mut members = live_members(node);
    members.push(local_introduction(node));
    members.retain(|peer| {
        let address = sender_address(peer);
        peer.log_id != 0 && address != departing && !list.has_removed_address(&address)
    });
    members
}

/// Whether a responding member other than `departing` has finished its initial sync.
pub(super) fn has_complete_member(node: &Node, departing: &str) -> bool {
    let mut members = staying_members(node, departing).into_iter();
    members.any(|peer| matches!(peer.state(), NodeState::Active | NodeState::Draining))
}

/// Checks that a majority of the voters other than `departing` responds.
///
/// # Errors
/// When it does not.
pub(super) fn check_remaining(node: &Node, departing: &str) -> Result<(), ClusterError> {
    let list = node.member_list();
    let members = node.raft.view.borrow().members.clone();
    if members.is_empty() {
        return Err(ClusterError::new(
            ErrorCode::NoLeader,
            no_leader_message(node),
        ));
    }
    if !node.is_member_address(departing) {
        return Ok(());
    }
    let stays = |address: &str| address != departing && !list.has_removed_address(address);
    let live = staying_members(node, departing);
    let voters = (members.iter()).filter(|member| member.voter && stays(&member.cluster_addr));
    let (responding, silent): (Vec<_>, Vec<_>) = voters.partition(|voter| {
        let mut senders = live.iter().filter_map(|peer| peer.sender.as_ref());
        senders.any(|sender| sender.raft_id == voter.raft_id)
    });
    if responding.is_empty() && silent.is_empty() {
        return Err(refusal(
            "cannot remove the last voter: a cluster needs at least one",
        ));
    }
    if responding.len() <= silent.len() {
        let silent: Vec<&str> = silent.iter().map(|voter| &*voter.cluster_addr).collect();
        return Err(refusal(format!(
            "the remaining members would have no majority, because these do not respond: {}. Start or remove them \
             first",
            silent.join(", ")
        )));
    }
    Ok(())
}

/// Waits until Raft has dropped a member whose removal is committed.
async fn await_departure(node: &Node, address: &str) -> Result<(), String> {
    let deadline = Instant::now() + DEPARTURE_TIMEOUT;
    loop {
        refresh_state(node).await;
        let is_listed = node.member_list().has_removed_address(address);
        // The leader sends nothing more to a dropped member, which learns of it from heartbeats.
        let is_dropped_itself =
            address == node.address() && node.fence_kind() == Some(FenceKind::Removed);
        if is_dropped_itself || is_listed && !node.is_member_address(address) {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(format!(
                "{address} is still a member; keep it running, and repeat the command"
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Finds the node to remove. `address` is empty unless the operator has given one, which must then fit the id.
fn find_target(node: &Node, node_id: u32, address: &str) -> Result<Sender, ClusterError> {
    let members = node.raft.view.borrow().members.clone();
    let target_at = |address: &str| Sender {
        cluster_addr: address.to_string(),
        node_id,
        ..Sender::default()
    };

    // The command may be repeated after the node has been forgotten.
    let list = node.member_list();
    let mut removed = list.removed.iter().rev();
    let removed = removed.find(|old| old.node_id == node_id && !old.cluster_addr.is_empty());

    let target = if address.is_empty() {
        let is_known = |address: &str| sender_at(node, address).is_some();
        let all_known = members.iter().all(|member| is_known(&member.cluster_addr));
        let removed = removed.filter(|old| all_known || old.db_id != 0);
        find_by_id(node, node_id).or(removed.map(|old| target_at(&old.cluster_addr)))
    } else if let Some(sender) = sender_at(node, address) {
        Some(sender).filter(|sender| sender.node_id == node_id)
    } else {
        let mut peers = node.directory.peers().into_iter();
        let is_peer = peers.any(|peer| peer.address == address);
        let added = list
            .added
            .iter()
            .map(|new| (&new.cluster_addr, new.node_id));
        let removed = list
            .removed
            .iter()
            .map(|old| (&old.cluster_addr, old.node_id));
        let listed = added
            .chain(removed.rev())
            .find(|(other, _)| *other == address);
        listed
            .map_or(is_peer, |(_, id)| id == node_id)
            .then(|| target_at(address))
    };

    target.ok_or_else(|| {
        let members: Vec<&str> = members.iter().map(|member| &*member.cluster_addr).collect();
        let location = match address {
            "" => String::new(),
            address => format!(" at {address}"),
        };
        refusal(format!(
            "no node with node_id {node_id} found{location}: specify its id and address as `hyperbytedb cluster \
             status` lists them; the members are at {}",
            members.join(", ")
        ))
    })
}
