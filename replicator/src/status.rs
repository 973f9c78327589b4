//! The state of the cluster as this node reports it.

use std::sync::atomic::Ordering;

use proto::v1::{NodeState, PeerStatus, RaftRole, StatusResponse};

use crate::hello::introduction::introduction;
use crate::node::Node;

/// The status of this node and its peers.
#[must_use]
pub fn status(node: &Node) -> StatusResponse {
    let raft = node.raft.view.borrow().clone();
    let feed = node.sending.feed.read().clone();
    let leader = raft
        .members
        .iter()
        .find(|member| member.raft_id == raft.leader);
    let leader_addr = leader
        .map(|member| member.cluster_addr.clone())
        .unwrap_or_default();
    let leader_node_id = match leader_addr.as_str() {
        "" => 0,
        address if address == node.address() => node.config.cluster.node_id,
        address => sender_of(node, address).map_or(0, |sender| sender.node_id),
    };
    let introduction = introduction(node);
    StatusResponse {
        node_id: node.config.cluster.node_id,
        cluster_addr: node.address().to_string(),
        replicator_addr: introduction.replicator_addr.clone(),
        state: node.node_state().into(),
        cluster_id: node.cluster_id(),
        raft_id: raft.raft_id,
        term: raft.term,
        leader_raft_id: raft.leader,
        leader_node_id,
        leader_addr,
        membership_index: raft.membership_index,
        applied_index: introduction.applied_index,
        peers: peers(node),
        clock_offset_ms: node.directory.cluster_offset_ms(),
        degraded: degraded(node),
        acknowledged: feed.map_or(0, |feed| feed.read(|feed| feed.acknowledged())),
        hint_bytes: node.sending.hinting.bytes.load(Ordering::Relaxed),
        phase: introduction.phase,
    }
}

fn sender_of(node: &Node, address: &str) -> Option<proto::v1::Sender> {
    node.directory.last_heard(address)?.introduction.sender
}

/// The entry of this node in the list of nodes.
#[must_use]
pub fn itself(node: &Node) -> PeerStatus {
    let introduction = introduction(node);
    // A copy, because `node_state` borrows the view again, which deadlocks if a writer waits in between.
    let raft = node.raft.view.borrow().clone();
    PeerStatus {
        node_id: node.config.cluster.node_id,
        cluster_addr: node.address().to_string(),
        replicator_addr: introduction.replicator_addr,
        state: node.node_state().into(),
        clock_offset_ms: node.directory.cluster_offset_ms(),
        raft: role_of(&raft.members, node.address()).into(),
        db_id: introduction.sender.map_or(0, |sender| sender.db_id),
        last_heartbeat_ms: node.wall.ms(),
        raft_id: raft.raft_id,
        schema_index: introduction.schema_index,
        ..PeerStatus::default()
    }
}

fn role_of(members: &[proto::v1::Member], address: &str) -> RaftRole {
    match members.iter().find(|member| member.cluster_addr == address) {
        None => RaftRole::None,
        Some(member) if member.voter => RaftRole::Voter,
        Some(_) => RaftRole::Learner,
    }
}

/// The status of each peer.
#[must_use]
pub fn peers(node: &Node) -> Vec<PeerStatus> {
    let raft = node.raft.view.borrow().clone();
    let feed = node.sending.feed.read().clone();
    let silence = node.silence();
    let one = |peer: proto::config::Peer| {
        let address = peer.address;
        let heard = node.directory.last_heard(&address);
        let introduction = heard.as_ref().map(|heard| heard.introduction.clone());
        let introduction = introduction.unwrap_or_default();
        let sender = introduction.sender.clone().unwrap_or_default();
        let silent = node.directory.silent_for(&address, silence);
        let is_alive = heard
            .as_ref()
            .is_some_and(|heard| heard.at.elapsed() <= silence && silent.is_none());
        let state = match (is_alive, introduction.state()) {
            (false, _) if heard.is_none() => NodeState::Joining,
            (false, _) => NodeState::Disconnected,
            (true, NodeState::Unspecified) => NodeState::Active,
            (true, told) => told,
        };
        let pipeline = node.sending.pipeline(&address);
        let (mut lag, mut since, mut cursor, mut hinted) = ((0, 0, 0), None, None, 0);
        if let Some(feed) = &feed {
            let now = feed.now_ms();
            feed.read(|feed| {
                lag = feed.lag(&address, now);
                since = feed.lacks_since(&address);
                cursor = feed.peers().get(&address).cloned();
                let behind = cursor.as_ref().zip(feed.hints());
                hinted = behind.map_or(0, |(cursor, range)| {
                    range
                        .through
                        .saturating_sub(cursor.answered.max(range.from))
                });
            });
        }
        let cursor = cursor.unwrap_or_default();
        let error = node.directory.blocked(&address);
        let failed = pipeline.and_then(|pipeline| pipeline.error.lock().clone());
        let hint_bytes = match hinted {
            0 => 0,
            _ => node.sending.hinting.bytes.load(Ordering::Relaxed),
        };
        // The lag in memory starts from zero in each process.
        let waited_ms = since.map_or(0, |since| node.wall.ms().saturating_sub(since));
        let lag_seconds = waited_ms.max(lag.2) as f64 / 1000.0;
        PeerStatus {
            node_id: sender.node_id,
            replicator_addr: node.directory.replicator(&address).unwrap_or_default(),
            state: state.into(),
            lag_entries: lag.0,
            lag_bytes: lag.1,
            lag_seconds,
            hint_bytes,
            hint_age_seconds: if hinted == 0 { 0.0 } else { lag_seconds },
            clock_offset_ms: node.directory.offset_ms(&address).unwrap_or(0),
            raft: role_of(&raft.members, &address).into(),
            db_id: sender.db_id,
            last_heartbeat_ms: heard.map_or(0, |heard| heard.wall_ms),
            answered: cursor.answered,
            gap_end: cursor.gap_end,
            error: error.or(failed).or(silent).unwrap_or_default(),
            raft_id: sender.raft_id,
            schema_index: introduction.schema_index,
            cluster_addr: address,
        }
    };
    node.directory.peers().into_iter().map(one).collect()
}

/// A warning when this node's clock is wrong.
#[must_use]
pub fn wrong_clock(node: &Node) -> Option<String> {
    let offset = node.directory.cluster_offset_ms();
    let bound = node.config.cluster.max_clock_skew_ms;
    (offset.unsigned_abs() > bound).then(|| {
        format!(
            "clock: this node's clock is {} ms from cluster time, more than {bound} ms \
             (cluster.max_clock_skew_ms)",
            -offset
        )
    })
}

/// All current problems, as sentences.
#[must_use]
pub fn degraded(node: &Node) -> Vec<String> {
    let mut told = Vec::new();
    if node.observed.state.borrow().is_none() {
        let trouble = node.observed.trouble.lock().clone();
        told.push(trouble.unwrap_or_else(|| "the database of this node does not respond".into()));
    }
    told.extend(wrong_clock(node));
    told.extend(node.directory.tls().get().ended());
    if let Some(failing) = node.sending.hinting.failing.lock().clone() {
        told.push(format!("hints: {failing}"));
    }
    for peer in node.directory.peers() {
        if let Some(reason) = node.directory.blocked(&peer.address) {
            told.push(format!("{}: {reason}", peer.address));
        }
    }
    told
}
