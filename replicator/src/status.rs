//! The state of the cluster as this node reports it.

use std::sync::atomic::Ordering;

use proto::v1::{ElectionState, NodeState, PeerStatus, StatusResponse};

use crate::heartbeat::introduction::{local_introduction, sender_address};
use crate::node::Node;
use crate::raft::RaftView;

/// The status of this node and its peers.
#[must_use]
pub fn status(node: &Node) -> StatusResponse {
    let mut view = node.raft.view.borrow().clone();
    if !has_working_leader(node, &view) {
        view.leader = 0;
    }
    let queue = node.replication.queue.read().clone();

    let leader = view
        .members
        .iter()
        .find(|member| member.raft_id == view.leader);
    let leader_addr = leader
        .map(|member| member.cluster_addr.clone())
        .unwrap_or_default();
    let leader_node_id = match leader_addr.as_str() {
        "" => 0,
        address if address == node.address() => node.config.cluster.node_id,
        address => last_sender(node, address).map_or(0, |sender| sender.node_id),
    };

    let introduction = local_introduction(node);
    StatusResponse {
        node_id: node.config.cluster.node_id,
        cluster_addr: node.address().to_string(),
        replicator_addr: introduction.replicator_addr.clone(),
        state: node.node_state().into(),
        cluster_id: node.cluster_id(),
        raft_id: view.raft_id,
        term: view.term,
        leader_raft_id: view.leader,
        leader_node_id,
        leader_addr,
        membership_index: view.membership_index,
        applied_index: introduction.applied_index,
        peers: peer_statuses(node),
        clock_offset_ms: node.directory.cluster_offset_ms(),
        degraded: current_problems(node),
        acknowledged: queue.map_or(0, |queue| queue.read(|queue| queue.acknowledged())),
        hint_bytes: node.replication.hint_log.bytes.load(Ordering::Relaxed),
        phase: introduction.phase,
        release: introduction.replicator_release,
    }
}

/// Raft goes on naming a leader that has lost its majority, and a node that cannot vote even one that is gone.
fn has_working_leader(node: &Node, view: &RaftView) -> bool {
    if view.lacks_majority || node.lost_majority.lock().is_some() {
        return false;
    }

    let timeout = node.peer_timeout();
    match node.directory.last_heartbeat(&view.leader_addr) {
        Some(heartbeat) if heartbeat.received_at.elapsed() <= timeout => !matches!(
            heartbeat.introduction.election(),
            ElectionState::LeaderWithoutMajority | ElectionState::MajorityLost
        ),
        _ => node
            .directory
            .outage_reason(&view.leader_addr, timeout)
            .is_none(),
    }
}

fn last_sender(node: &Node, address: &str) -> Option<proto::v1::Sender> {
    node.directory.last_heartbeat(address)?.introduction.sender
}

/// The id under which an operator has added an address; 0 if none has.
fn listed_id(node: &Node, address: &str) -> u32 {
    let mut added = node.member_list().added.into_iter();
    let listed = added.find(|member| member.cluster_addr == address);
    listed.map_or(0, |member| member.node_id)
}

/// The entry of this node in the list of nodes.
#[must_use]
pub fn local_status(node: &Node) -> PeerStatus {
    let introduction = local_introduction(node);
    // Clone the view instead of holding the borrow. `node_state` borrows it again, which would deadlock if a writer
    // began to wait in between.
    let view = node.raft.view.borrow().clone();
    PeerStatus {
        node_id: node.config.cluster.node_id,
        cluster_addr: node.address().to_string(),
        replicator_addr: introduction.replicator_addr,
        state: node.node_state().into(),
        clock_offset_ms: node.directory.cluster_offset_ms(),
        raft: view.role(node.address(), Some(view.raft_id)).into(),
        db_id: introduction.sender.map_or(0, |sender| sender.db_id),
        last_heartbeat_ms: node.clock.now_ms(),
        raft_id: view.raft_id,
        schema_index: introduction.schema_index,
        replicator_release: introduction.replicator_release,
        database_release: introduction.database_release,
        ..PeerStatus::default()
    }
}

/// `reported_state` is `None` for a peer that has sent no heartbeat.
fn peer_state(reported_state: Option<NodeState>, is_alive: bool) -> NodeState {
    match reported_state {
        None => NodeState::Joining,
        Some(_) if !is_alive => NodeState::Disconnected,
        Some(NodeState::Unspecified) => NodeState::Active,
        Some(state) => state,
    }
}

/// The status of each peer.
#[must_use]
pub fn peer_statuses(node: &Node) -> Vec<PeerStatus> {
    let view = node.raft.view.borrow().clone();
    let queue = node.replication.queue.read().clone();
    let peer_timeout = node.peer_timeout();
    let contacts = node.directory.contacts_within(peer_timeout);

    let peer_status = |peer: proto::config::PeerAddress| {
        let address = peer.address;
        let heartbeat = node.directory.last_heartbeat(&address);
        let introduction = heartbeat
            .as_ref()
            .map(|heartbeat| heartbeat.introduction.clone());
        let introduction = introduction.unwrap_or_default();
        let sender = introduction.sender.clone().unwrap_or_default();
        let raft_id = introduction.sender.as_ref().map(|sender| sender.raft_id);

        let outage_reason = node.directory.outage_reason(&address, peer_timeout);
        let is_alive = heartbeat.as_ref().is_some_and(|heartbeat| {
            heartbeat.received_at.elapsed() <= peer_timeout && outage_reason.is_none()
        });
        let reported_state = heartbeat.as_ref().map(|_| introduction.state());
        let state = peer_state(reported_state, is_alive);

        let mut lag = (0, 0, 0);
        let mut oldest_pending_ms = None;
        let mut cursor = None;
        let mut hinted_count = 0;
        if let Some(queue) = &queue {
            let now = queue.now_ms();
            queue.read(|queue| {
                lag = queue.lag(&address, now);
                oldest_pending_ms = queue.oldest_pending_ms(&address);
                cursor = queue.peers().get(&address).cloned();
                let cursor_and_hints = cursor.as_ref().zip(queue.hint_range());
                hinted_count = cursor_and_hints.map_or(0, |(cursor, range)| {
                    range
                        .through
                        .saturating_sub(cursor.confirmed.max(range.from))
                });
            });
        }
        let cursor = cursor.unwrap_or_default();

        let block_reason = node.directory.block_reason(&address);
        let send_error = node.replication.delivery_error(&address);
        let database_error = (is_alive && state == NodeState::Disconnected)
            .then(|| "its replicator runs, but its database does not respond".to_string());

        let hint_bytes = match hinted_count {
            0 => 0,
            _ => node.replication.hint_log.bytes.load(Ordering::Relaxed),
        };
        // The in-memory lag resets on restart, so the entry's write time is used as well.
        let waited_ms = oldest_pending_ms.map_or(0, |written_ms| {
            node.clock.now_ms().saturating_sub(written_ms)
        });
        let lag_seconds = waited_ms.max(lag.2) as f64 / 1000.0;

        // A peer that is rejected, perhaps for its version, still introduces itself.
        let contact = contacts.iter().find(|contact| contact.address == address);
        let latest = contact.map_or(&introduction, |contact| &contact.introduction);

        PeerStatus {
            replicator_release: latest.replicator_release.clone(),
            database_release: latest.database_release.clone(),
            node_id: match sender.node_id {
                0 => listed_id(node, &address),
                node_id => node_id,
            },
            replicator_addr: node.directory.replicator_addr(&address).unwrap_or_default(),
            state: state.into(),
            lag_entries: lag.0,
            lag_bytes: lag.1,
            lag_seconds,
            hint_bytes,
            hint_age_seconds: if hinted_count == 0 { 0.0 } else { lag_seconds },
            clock_offset_ms: node.directory.offset_ms(&address).unwrap_or(0),
            raft: view.role(&address, raft_id).into(),
            db_id: sender.db_id,
            last_heartbeat_ms: heartbeat.map_or(0, |heartbeat| heartbeat.wall_ms),
            answered: cursor.confirmed,
            gap_end: cursor.gap_end,
            error: block_reason
                .or(database_error)
                .or(send_error)
                .or(outage_reason)
                .unwrap_or_default(),
            raft_id: sender.raft_id,
            schema_index: introduction.schema_index,
            cluster_addr: address,
        }
    };

    node.directory
        .peers()
        .into_iter()
        .map(peer_status)
        .collect()
}

/// How far this node's clock is ahead of cluster time, if that is more than `cluster.max_clock_skew_ms` either way.
#[must_use]
pub fn wrong_clock_ms(node: &Node) -> Option<i64> {
    let ahead_ms = -node.directory.cluster_offset_ms();
    (ahead_ms.unsigned_abs() > node.config.cluster.max_clock_skew_ms).then_some(ahead_ms)
}

/// A warning when this node's clock is wrong.
#[must_use]
pub fn clock_skew_warning(node: &Node) -> Option<String> {
    let ahead_ms = wrong_clock_ms(node)?;
    let max_skew_ms = node.config.cluster.max_clock_skew_ms;
    Some(format!(
        "clock: this node's clock is {ahead_ms} ms from cluster time, more than {max_skew_ms} ms \
         (cluster.max_clock_skew_ms)"
    ))
}

/// Has the log and the status say so if the node's own name puts the replicator's port on loopback. Blocks while it
/// looks up names.
pub fn warn_of_loopback(node: &Node) {
    let cluster = &node.config.cluster;
    if let Some(warning) = cluster.loopback_warning(&cluster.replicator_address()) {
        tracing::warn!("{warning}");
        node.loopback_warning.get_or_init(|| warning);
    }
}

/// A warning when peers report that their writes do not reach this node, whose own requests may all succeed.
fn undelivered_warning(node: &Node) -> Option<String> {
    // A database that is down and a peer that is blocked are reported as such.
    if node.database_status.state.borrow().is_none() {
        return None;
    }

    let senders: Vec<String> = node
        .directory
        .heartbeats_within(node.peer_timeout())
        .iter()
        .map(|heartbeat| &heartbeat.introduction)
        .filter(|peer| {
            peer.undeliverable
                .iter()
                .any(|address| address == node.address())
        })
        .map(sender_address)
        .filter(|address| node.directory.block_reason(address).is_none())
        .collect();
    if senders.is_empty() {
        return None;
    }

    Some(format!(
        "{} cannot deliver writes to this node at {}; `hyperbytedb cluster status` there says why",
        senders.join(", "),
        node.address()
    ))
}

/// Says why a node that lacks points does not get them.
fn sync_warnings(node: &Node) -> Vec<String> {
    let lacks_points = node.read_state(|state| state.syncing || !state.gaps.is_empty());
    if !lacks_points {
        return Vec::new();
    }

    node.directory
        .peers()
        .iter()
        .filter_map(|peer| node.sessions.failure_warning(&peer.address))
        .collect()
}

/// A message for each current problem.
#[must_use]
pub fn current_problems(node: &Node) -> Vec<String> {
    describe_problems(node, |_, full| full)
}

/// Like [`current_problems`], but without paths and the names of databases or measurements.
#[must_use]
pub fn public_problems(node: &Node) -> Vec<String> {
    describe_problems(node, |cause, _| cause.to_string())
}

/// `choose` gets the mere cause and the full text of each problem that not everybody may read.
fn describe_problems(node: &Node, choose: fn(&str, String) -> String) -> Vec<String> {
    let mut problems = Vec::new();
    if node.database_status.state.borrow().is_none() {
        let last_error = node.database_status.last_error.lock().clone();
        let cause = "the database of this node does not respond";
        problems.push(choose(cause, last_error.unwrap_or_else(|| cause.into())));
    }
    problems.extend(node.read_state(|state| Some(state.fence.as_ref()?.reason.clone())));
    problems.extend(node.loopback_warning.get().cloned());
    problems.extend(node.formation_problems.lock().iter().cloned());
    problems.extend(node.lost_majority.lock().clone());
    problems.extend(node.half_alive_warnings.lock().iter().cloned());
    problems.extend(undelivered_warning(node));
    for warning in sync_warnings(node) {
        problems.push(choose(
            "missing points cannot be fetched from a peer",
            warning,
        ));
    }
    problems.extend(clock_skew_warning(node));
    if let Some(warning) = node.directory.tls().get().expiry_warning() {
        problems.push(choose(
            "a TLS certificate expires soon, or has expired",
            warning,
        ));
    }
    if let Some(error) = node.replication.hint_log.last_error.lock().clone() {
        problems.push(choose(
            "hints: cannot be written",
            format!("hints: {error}"),
        ));
    }
    for peer in node.directory.peers() {
        if let Some(reason) = node.directory.block_reason(&peer.address) {
            problems.push(format!("{}: {reason}", peer.address));
        }
    }
    problems
}
