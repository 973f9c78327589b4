//! Builds the `Introduction`: the state that a node sends with every heartbeat.

use proto::v1::{FenceKind, Introduction, Protocol, RaftPhase};
use proto::{ORGANIZATION_PROTOCOL, PROTOCOL_VERSIONS};

use crate::node::Node;

/// The protocol versions that this node accepts now. Once its schema uses the organization, it rejects older nodes,
/// which would skip those changes for good and so keep a revoked token or discard the points of a bucket.
#[must_use]
pub fn local_protocol(node: &Node) -> Protocol {
    let state = node.database_status.state.borrow();
    let uses_organization = state.as_ref().is_some_and(|state| state.uses_organization);
    Protocol {
        min: if uses_organization {
            ORGANIZATION_PROTOCOL
        } else {
            PROTOCOL_VERSIONS.0
        },
        max: PROTOCOL_VERSIONS.1,
    }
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
        entry_format: state.entry_format,
        rejoining: raft.is_rejoining,
        has_own_schema: state.has_own_schema,
        settled_version: node.replicated_version.get(),
        behind: lagging_peers(node),
        founding: state.member_list.and_then(|list| list.founding),
        fence: state.fence,
        schema_since_ms: state.schema_since_ms,
        runs_settled_ns: state.runs_settled_ns,
        hears: node.directory.heard_within(node.peer_timeout()),
    }
}

/// The peers that lag so far behind that entries for them are written to the hint log.
fn lagging_peers(node: &Node) -> Vec<String> {
    let queue = node.replication.queue.read().clone();
    let Some(queue) = queue else {
        return Vec::new();
    };
    queue.read(|queue| {
        let peers = queue.peers().iter();
        let lagging = peers.filter(|(_, cursor)| cursor.is_hinting);
        lagging.map(|(address, _)| address.clone()).collect()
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
