//! Builds the `Introduction`: the state that a node sends with every heartbeat.

use std::sync::atomic::Ordering;

use proto::limits::MAX_MEMBERS;
use proto::protocol::PROTOCOL_VERSIONS;
use proto::v1::{ElectionState, FenceKind, Introduction, Protocol, RaftPhase, SeenIndex};

use super::undelivered::without_gaps;
use crate::node::Node;

/// The version of this program.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The protocol numbers that this node knows. Until its database has responded, they are those of the replicator.
#[must_use]
pub fn local_protocol(node: &Node) -> Protocol {
    let protocols = node.database_status.identity.read().protocols;
    protocols.unwrap_or(PROTOCOL_VERSIONS)
}

/// Describes the versions of a node's two programs.
#[must_use]
pub fn releases(node: &Introduction) -> String {
    let [database, replicator] =
        [&node.database_release, &node.replicator_release].map(|release| {
            if release.is_empty() {
                "unknown"
            } else {
                release
            }
        });
    format!("database {database}, replicator {replicator}")
}

/// This node's state, as reported in heartbeats.
#[must_use]
pub fn local_introduction(node: &Node) -> Introduction {
    let state = node.database_status.state.borrow().clone();
    let raft = node.raft.view.borrow().clone();
    let sender = node.sender();
    let has_database = state.is_some();
    let phase = match (sender.cluster_id.is_empty(), raft.phase) {
        (false, RaftPhase::Begun) => RaftPhase::Formed,
        (_, phase) => phase,
    };

    let state = state.unwrap_or_default();
    let is_complete = has_database && !state.syncing && state.gaps.is_empty();
    let is_in_initial_sync = state.syncing && !state.lacks_only_files;
    let intact_watermarks = if is_complete || is_in_initial_sync {
        Vec::new()
    } else {
        without_gaps(&state.watermarks, &state.gaps)
    };

    let (behind, backlog_ms) = lagging_peers(node).into_iter().unzip();
    let seen_indexes = node.raft.seen_indexes.lock().clone().into_iter();
    let seen_indexes = seen_indexes.map(|(raft_id, index)| SeenIndex { raft_id, index });
    let database_release = node.database_status.identity.read().release.clone();

    Introduction {
        protocol: Some(local_protocol(node)),
        sender: Some(sender),
        replicator_addr: node.config.cluster.replicator_address(),
        phase: phase.into(),
        seed_hash: node.seeds.hash(),
        peers: node
            .directory
            .peers()
            .into_iter()
            .map(|peer| peer.address)
            .collect(),
        log_id: state.log_id,
        schema_index: state.schema_index,
        last_position: state.positions.map_or(0, |positions| positions.visible),
        watermarks: state.watermarks,
        last_runs: node.last_runs.borrow().list(),
        state: node.node_state().into(),
        founding_hash: raft.founding_hash,
        applied_index: state.applied.map_or(0, |applied| applied.index),
        is_whole: is_complete,
        rejoining: raft.is_rejoining,
        has_own_schema: state.has_own_schema,
        settled_version: node.replicated_version.get(),
        behind,
        backlog_ms,
        founding: state.member_list.and_then(|list| list.founding),
        fence: state.fence,
        schema_since_ms: state.schema_since_ms,
        runs_settled_ns: state.runs_settled_ns,
        hears: node.directory.heard_within(node.peer_timeout()),
        intact_watermarks,
        seen_indexes: seen_indexes.take(MAX_MEMBERS).collect(),
        syncing_round: state.syncing_round,
        replicator_release: RELEASE.to_string(),
        database_release,
        election: election_state(node).into(),
        undeliverable: undeliverable_peers(node),
        refused_by: refusing_peers(node),
        requires_credentials: state.requires_credentials,
    }
}

#[must_use]
pub fn election_state(node: &Node) -> ElectionState {
    let view = node.raft.view.borrow().clone();
    if view.members.is_empty() {
        let is_raft_running = node.raft.handle.borrow().is_some();
        return if is_raft_running && !node.cluster_id().is_empty() {
            ElectionState::LogLost
        } else {
            ElectionState::Unspecified
        };
    }

    if node.lost_majority.lock().is_some() {
        ElectionState::MajorityLost
    } else if view.lacks_majority {
        ElectionState::LeaderWithoutMajority
    } else if view.is_leader {
        ElectionState::Leader
    } else {
        ElectionState::Unspecified
    }
}

fn undeliverable_peers(node: &Node) -> Vec<String> {
    let addresses = node.directory.peers().into_iter().map(|peer| peer.address);
    let failing = addresses.filter(|address| node.replication.delivery_error(address).is_some());
    failing.take(MAX_MEMBERS).collect()
}

fn refusing_peers(node: &Node) -> Vec<String> {
    node.replication
        .pipelines
        .read()
        .iter()
        .filter(|(_, pipeline)| pipeline.is_refused.load(Ordering::Relaxed))
        .map(|(address, _)| address.clone())
        .take(MAX_MEMBERS)
        .collect()
}

/// The peers that lag so far behind that entries for them are written to the hint log, each with the age in
/// milliseconds of the oldest entry that it lacks.
fn lagging_peers(node: &Node) -> Vec<(String, u64)> {
    let queue = node.replication.queue.read().clone();
    let Some(queue) = queue else {
        return Vec::new();
    };
    let now_ms = node.clock.now_ms();
    queue.read(|queue| {
        let peers = queue.peers().iter();
        let lagging = peers.filter(|(_, cursor)| cursor.is_hinting);
        let with_age = lagging.map(|(address, _)| {
            let written_ms = queue.oldest_pending_ms(address).unwrap_or(now_ms);
            (address.clone(), now_ms.saturating_sub(written_ms))
        });
        with_age.collect()
    })
}

/// The database address of a heartbeat's sender.
#[must_use]
pub fn sender_address(introduction: &Introduction) -> String {
    let sender = introduction.sender.as_ref();
    sender.map_or_else(String::new, |sender| sender.cluster_addr.clone())
}

/// Whether a heartbeat's sender already belongs to a cluster, or has begun to bootstrap one.
#[must_use]
pub fn has_started_raft(introduction: &Introduction) -> bool {
    matches!(introduction.phase(), RaftPhase::Begun | RaftPhase::Formed)
}

/// Whether a node's database is running and has neither a cluster nor data of its own.
#[must_use]
pub fn is_empty(introduction: &Introduction) -> bool {
    let sender = introduction.sender.as_ref();
    introduction.log_id != 0
        && !introduction.has_own_schema
        && sender.is_some_and(|sender| sender.cluster_id.is_empty())
}

/// Whether a node has stopped serving because its cluster yields to another one, or to a node with older data.
#[must_use]
pub fn is_outranked(introduction: &Introduction) -> bool {
    let fence = introduction.fence.as_ref();
    fence.is_some_and(|fence| fence.kind() == FenceKind::Outranked)
}
