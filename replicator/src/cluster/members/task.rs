//! The leader's task: checks the cluster id and the members once a second.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::ChangeMembers;
use proto::v1::{
    FenceKind, Member, MemberList, RemovedMember, SetClusterId, SetMembers, StateResponse,
    change::Kind,
};
use tokio::time::Instant;

use super::handover::hand_over;
use super::leadership::{LeaderTimes, handover_reason};
use super::observe::leadership_view;
use super::plan::{LiveNode, MembershipStep, MembershipView, next_step};
use crate::cluster::formation::founding;
use crate::cluster::formation::task::founding_id;
use crate::database_monitor::refresh_state;
use crate::heartbeat::introduction::has_started_raft;
use crate::node::Node;
use crate::raft::RaftView;
use crate::raft::types::{Raft, RaftNode};
use crate::schema::propose;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const MEMBERSHIP_CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
const CLUSTER_ID_RETRY_DELAY: Duration = Duration::from_millis(200);
/// How long the leader waits for every running founder to send a heartbeat, before it removes the absent ones.
const FOUNDER_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// Changes the members while this node is the leader. Never returns.
pub async fn run(node: Arc<Node>) {
    let mut leader_since: Option<Instant> = None;
    let mut seen_raft_ids: BTreeSet<u64> = BTreeSet::new();
    let mut last_response_at = Instant::now();
    let mut last_handover_at: Option<Instant> = None;
    let mut views = node.raft.view.subscribe();

    loop {
        // Wake up early if this node leads a cluster that has no id yet, so that the id is assigned at once.
        let needs_cluster_id = |view: &RaftView| view.is_leader && node.cluster_id().is_empty();
        drop(tokio::time::timeout(POLL_INTERVAL, views.wait_for(needs_cluster_id)).await);

        if node.database_status.state.borrow().is_some() {
            last_response_at = Instant::now();
        }
        for heartbeat in node.directory.heartbeats_within(Duration::from_secs(3600)) {
            seen_raft_ids.extend(heartbeat.introduction.sender.map(|sender| sender.raft_id));
        }

        let raft = node.raft.handle.borrow().clone();
        let is_leader = node.raft.view.borrow().is_leader;
        let raft = match raft {
            Some(raft) if is_leader => raft,
            _ => {
                leader_since = None;
                continue;
            }
        };

        let elected_at = *leader_since.get_or_insert_with(Instant::now);
        let times = LeaderTimes {
            since_election: elected_at.elapsed(),
            since_handover: last_handover_at.map(|time| time.elapsed()),
            since_database_response: last_response_at.elapsed(),
        };
        let reason_to_hand_over = handover_reason(&leadership_view(&node), times);
        if let Some(reason) = reason_to_hand_over {
            tracing::warn!("handing leadership to another node: {reason}");
            last_handover_at = Some(Instant::now());
            hand_over(&node).await;
            // A failed handover outlasts the interval, so the next one would follow at once. It may have failed for
            // lack of a step below, such as the new address of the node that should lead.
            if !node.raft.view.borrow().is_leader {
                continue;
            }
        }

        if node.cluster_id().is_empty() {
            assign_cluster_id(&node).await;
            continue;
        }

        // Refresh the state, because the cached one may date from before the cluster id was assigned.
        refresh_state(&node).await;
        update_member_list(&node).await;

        let view = build_view(&node, &raft, elected_at, &seen_raft_ids);
        let step = next_step(&view);
        if reason_to_hand_over.is_some() && step != MembershipStep::Wait {
            tracing::debug!(
                ?step,
                "changing the members after a handover that has failed"
            );
        }

        let change = apply_step(&node, &raft, step);
        let result = tokio::time::timeout(MEMBERSHIP_CHANGE_TIMEOUT, change).await;
        match result {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!("cannot change the cluster membership: {error}"),
            Err(_) => tracing::warn!("the membership change timed out; checking again"),
        }
    }
}

async fn assign_cluster_id(node: &Arc<Node>) {
    let mut cluster_id = node.random.next().to_be_bytes().to_vec();
    cluster_id.extend_from_slice(&node.random.next().to_be_bytes());
    let nothing = StateResponse::default();
    let unseen = founding::unseen_peers(node);
    let record = Kind::SetMembers(SetMembers {
        founding: Some(founding::record(&nothing, node.clock.now_ms(), unseen)),
        ..SetMembers::default()
    });
    let id = Kind::SetClusterId(SetClusterId {
        cluster_id: cluster_id.into(),
        ..SetClusterId::default()
    });
    // The record comes first, so that no node serves without knowing that the cluster is unconfirmed.
    for change in [record, id] {
        if let Err(error) = propose::propose_internal(node, change).await {
            tracing::warn!(%error, "the cluster has no id yet");
            tokio::time::sleep(CLUSTER_ID_RETRY_DELAY).await;
            return;
        }
    }
}

/// Records the nodes that the cluster sees for the first time since it was founded, and the addresses that were left.
async fn update_member_list(node: &Arc<Node>) {
    let mut seen = founding::seen_peers(node);
    seen.push(node.address().to_string());
    let list = node.member_list();
    seen.retain(|address| list.unseen().contains(address));
    let change = SetMembers {
        seen,
        remove: abandoned_addresses(node, &list),
        ..SetMembers::default()
    };
    if change != SetMembers::default()
        && let Err(error) = propose::propose_internal(node, Kind::SetMembers(change)).await
    {
        tracing::debug!(%error, "cannot update the list of members; will retry");
    }
}

/// The old addresses of members that an operator has added at a new one. `add-node` removes the old address only if the
/// new one responds, and the node that runs the command has heard from the old one since its start.
fn abandoned_addresses(node: &Node, list: &MemberList) -> Vec<RemovedMember> {
    let members = node.raft.view.borrow().members.clone();
    let peers = node.live_cluster_peers().into_iter();
    let senders = peers.filter_map(|peer| peer.sender).chain([node.sender()]);
    let abandoned = senders.filter_map(|sender| {
        let mut added = list.added.iter();
        added.find(|it| it.node_id == sender.node_id && it.cluster_addr == sender.cluster_addr)?;
        let is_same_node = |member: &&Member| {
            let heartbeat = node.directory.last_heartbeat(&member.cluster_addr);
            match heartbeat.and_then(|heartbeat| heartbeat.introduction.sender) {
                Some(last) => last.node_id == sender.node_id,
                None => member.raft_id == sender.raft_id,
            }
        };
        let mut candidates = members.iter().filter(is_same_node);
        let old = candidates.find(|member| {
            let address = member.cluster_addr.as_str();
            ![sender.cluster_addr.as_str(), node.address()].contains(&address)
                && !list.has_removed_address(address)
        })?;
        Some(RemovedMember {
            cluster_addr: old.cluster_addr.clone(),
            node_id: sender.node_id,
            ..RemovedMember::default()
        })
    });
    abandoned.collect()
}

/// The peers of this cluster that have sent a heartbeat recently and are not blocked.
fn live_peers(node: &Node) -> Vec<LiveNode> {
    node.directory
        .heartbeats_within(node.peer_timeout())
        .into_iter()
        .filter_map(|heartbeat| {
            // A node's cluster is unknown until its database has responded.
            let sender = heartbeat.introduction.sender.clone();
            let sender = sender.filter(|sender| sender.db_id != 0 && sender.raft_id != 0)?;
            if !sender.cluster_id.is_empty() && sender.cluster_id != node.cluster_id() {
                return None;
            }
            Some(LiveNode {
                has_started_raft: has_started_raft(&heartbeat.introduction),
                address: sender.cluster_addr,
                raft_id: sender.raft_id,
            })
        })
        .filter(|live_node| node.directory.block_reason(&live_node.address).is_none())
        .collect()
}

fn build_view(
    node: &Node,
    raft: &Raft,
    elected_at: Instant,
    seen_raft_ids: &BTreeSet<u64>,
) -> MembershipView {
    let metrics = raft.metrics().borrow().clone();
    let stored_membership = metrics.membership_config.clone();
    let membership = stored_membership.membership();

    let member_list = node.member_list();
    let removed = member_list
        .removed
        .iter()
        .map(|removed| removed.cluster_addr.clone());
    let configured = node.directory.peers().into_iter().map(|peer| peer.address);
    let added = member_list
        .added
        .iter()
        .map(|added| added.cluster_addr.clone());

    let is_founding = membership
        .nodes()
        .all(|(id, node)| *id == founding_id(&node.addr));
    let voters = membership
        .get_joint_config()
        .last()
        .cloned()
        .unwrap_or_default();
    let last_log_index = metrics.last_log_index.unwrap_or(0);
    let matched_log_ids = metrics.replication.clone().unwrap_or_default();

    let mut live_nodes = live_peers(node);
    if node.fence_kind() == Some(FenceKind::Outranked) {
        // Nodes that have started over are on their way to the older cluster, and must not be added again.
        live_nodes.retain(|live| membership.get_node(&live.raft_id).is_some());
    }
    live_nodes.push(LiveNode {
        address: node.address().to_string(),
        raft_id: metrics.id,
        has_started_raft: true,
    });

    let may_drop_founders =
        is_founding && elected_at.elapsed() >= FOUNDER_GRACE_PERIOD && node.is_founder();
    if may_drop_founders {
        // Treat every founder that has ever sent a heartbeat as live, so that it is not removed.
        let seen_founders = membership
            .nodes()
            .filter(|(id, _)| seen_raft_ids.contains(id));
        let live_ids: Vec<u64> = live_nodes
            .iter()
            .map(|live_node| live_node.raft_id)
            .collect();
        let seen_founders = seen_founders.filter(|(id, _)| !live_ids.contains(id));
        live_nodes.extend(seen_founders.map(|(id, node)| LiveNode {
            address: node.addr.clone(),
            raft_id: *id,
            has_started_raft: false,
        }));
    }

    MembershipView {
        leader: metrics.id,
        is_committed: *stored_membership.log_id() <= metrics.last_applied
            && metrics.last_applied.is_some(),
        is_joint: membership.get_joint_config().len() > 1,
        voters,
        nodes: membership
            .nodes()
            .map(|(id, node)| (*id, node.addr.clone()))
            .collect(),
        learner_lag: matched_log_ids
            .into_iter()
            .filter_map(|(id, log_id)| {
                log_id.map(|log_id| (id, last_log_index.saturating_sub(log_id.index)))
            })
            .collect(),
        live_nodes,
        allowed: configured
            .chain(added)
            .chain([node.address().to_string()])
            .collect(),
        removed: removed.filter(|address| !address.is_empty()).collect(),
        moves: moves(&member_list),
        may_drop_founders,
    }
}

/// The new address of each node that has moved, by its old one. The removal of an old address names no disks.
fn moves(list: &MemberList) -> BTreeMap<String, String> {
    let old_addresses = (list.removed.iter()).filter(|old| (old.raft_id, old.db_id) == (0, 0));
    let moves = old_addresses.filter_map(|old| {
        let new = list.added.iter().find(|new| new.node_id == old.node_id)?;
        Some((old.cluster_addr.clone(), new.cluster_addr.clone()))
    });
    moves.collect()
}

async fn apply_step(node: &Arc<Node>, raft: &Raft, step: MembershipStep) -> Result<(), String> {
    match step {
        MembershipStep::Wait => {}
        MembershipStep::SetVoters(voters) => {
            tracing::info!(?voters, "changing voters");
            let change = ChangeMembers::ReplaceAllVoters(voters);
            let result = raft.change_membership(change, false).await;
            result.map_err(|error| error.to_string())?;
        }
        MembershipStep::AddLearner { raft_id, address } => {
            tracing::info!(
                address,
                raft_id = format!("{raft_id:016x}"),
                "adding a node"
            );
            let learner = RaftNode { addr: address };
            let result = raft.add_learner(raft_id, learner, false).await;
            result.map_err(|error| error.to_string())?;
        }
        MembershipStep::RemoveLearner(raft_id) => {
            tracing::info!(raft_id = format!("{raft_id:016x}"), "removing a node");
            let change = ChangeMembers::RemoveNodes(BTreeSet::from([raft_id]));
            let result = raft.change_membership(change, false).await;
            result.map_err(|error| error.to_string())?;
        }
        MembershipStep::SetAddress { raft_id, address } => {
            tracing::info!(
                address,
                raft_id = format!("{raft_id:016x}"),
                "the address of a node has changed"
            );
            let moved = BTreeMap::from([(raft_id, RaftNode { addr: address })]);
            let change = raft.change_membership(ChangeMembers::SetNodes(moved), true);
            change.await.map_err(|error| error.to_string())?;
        }
        MembershipStep::HandOver => hand_over(node).await,
    }
    Ok(())
}
