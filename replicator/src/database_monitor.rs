//! Monitors this node's database: whether it responds, and whether it has lost data.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use daemon::throttle::WarningThrottle;
use proto::protocol::PROTOCOL_VERSIONS;
use tokio::time::Instant;

use crate::node::{DataIdentity, Node};
use crate::raft::error::RaftStoreError;
use crate::raft::identity::RaftIdentity;
use crate::raft::log_store::LogStore;
use crate::status;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Time that a database may take to start.
const STARTUP_GRACE_PERIOD: Duration = Duration::from_secs(5);
/// Longest wait for peers that may have entries that this node has lost.
const PEER_CONTACT_TIMEOUT: Duration = Duration::from_secs(3);
const PEER_CONTACT_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The maximum age of a heartbeat that is used to detect a rollback.
const MAX_HEARTBEAT_AGE: Duration = Duration::from_secs(3600);

/// Refreshes the state of the database twice a second, and logs problems of this node. Never returns.
pub async fn watch(node: Arc<Node>) {
    let mut last_response_at = Instant::now();
    let mut outage_throttle = WarningThrottle::default();
    let mut clock_throttle = WarningThrottle::default();
    loop {
        refresh_state(&node).await;
        let last_error = node.database_status.last_error.lock().clone();
        match last_error {
            None => {
                last_response_at = Instant::now();
                outage_throttle = WarningThrottle::default();
            }
            Some(message)
                if last_response_at.elapsed() >= STARTUP_GRACE_PERIOD
                    && outage_throttle.is_due() =>
            {
                tracing::error!("{message}");
            }
            Some(_) => {}
        }
        if let Some(warning) = status::clock_skew_warning(&node)
            && clock_throttle.is_due()
        {
            tracing::error!("{warning}: correct the system clock");
        }
        update_seen_indexes(&node);
        let is_rolled_back = *node.alarms.is_rolled_back.borrow();
        if is_rolled_back && let Err(error) = renew_identity(&node).await {
            tracing::error!(
                "this node was rolled back to an earlier state and cannot reset its identity: {error}"
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Fetches the state of the database and publishes it to all tasks.
pub async fn refresh_state(node: &Node) {
    // Otherwise a slow call could replace the state by an older one.
    let _refreshing = node.database_status.refreshing.lock().await;
    // Read Raft's applied index first. It may advance during the call, which would look like a rollback.
    let applied = *node.raft.applied.borrow();
    let state = match node.database.state().await {
        Ok(state) => state,
        Err(error) => {
            if node.database_status.state.send_replace(None).is_some() {
                tracing::warn!("{error}");
            }
            *node.database_status.last_error.lock() = Some(error.message);
            return;
        }
    };

    if state.node_id != node.config.cluster.node_id {
        let message = format!(
            "the database has node id {}, but this replicator has {}: both must use the same configuration file",
            state.node_id, node.config.cluster.node_id
        );
        *node.database_status.last_error.lock() = Some(message);
        node.database_status.state.send_replace(None);
        return;
    }

    *node.database_status.last_error.lock() = None;
    node.merge_last_runs(&state.last_runs);

    let previous = std::mem::replace(
        &mut *node.database_status.identity.write(),
        DataIdentity {
            cluster_id: state.cluster_id.clone(),
            db_id: state.db_id,
            protocols: state.protocols().shared_with(PROTOCOL_VERSIONS),
            is_secured: Some(state.is_secured),
            release: state.release.clone(),
            is_open: state.is_open,
        },
    );

    let is_replaced = previous.db_id != 0 && previous.db_id != state.db_id;
    // The disk was rolled back to an earlier state.
    let is_rolled_back = state
        .applied
        .is_none_or(|position| position.index < applied)
        && applied > 0;
    if is_replaced || is_rolled_back {
        tracing::error!(
            is_other = is_replaced,
            went_back = is_rolled_back,
            "the database of this replicator has been replaced or reset"
        );
        node.alarms.is_outdated.send_replace(true);
    }

    node.database_status.state.send_replace(Some(state));
    update_directory(node);
}

fn update_directory(node: &Node) {
    let list = node.member_list();
    for added in &list.added {
        node.directory.add(&added.cluster_addr);
    }
    // A departing member is needed until the change that drops it is committed, which may take its own vote.
    let removed = list.removed.iter().map(|removed| &removed.cluster_addr);
    for address in removed.filter(|address| !node.is_member_address(address)) {
        node.directory.remove(address);
    }
}

/// Whether peers have entries of this node's WAL that the node itself lacks. If so, its disk was rolled back, and it
/// would reuse the positions of those entries.
///
/// The WAL may have grown past those positions since the database started, so this asks how far it has been streamed.
/// That shows a rollback only until this process streams it too.
pub async fn was_rolled_back(node: &Node) -> bool {
    let started_at = Instant::now();
    while !node.directory.has_contacted_all() && started_at.elapsed() < PEER_CONTACT_TIMEOUT {
        tokio::time::sleep(PEER_CONTACT_POLL_INTERVAL).await;
    }
    // Read the heartbeats before the database state. That way, unless there was a rollback, the state covers every
    // entry that peers have reported.
    let heartbeats = node.directory.heartbeats_within(MAX_HEARTBEAT_AGE);
    let Ok(state) = node.database.state().await else {
        return false;
    };
    heartbeats
        .iter()
        .flat_map(|heartbeat| &heartbeat.introduction.watermarks)
        .filter(|watermark| watermark.log_id == state.log_id)
        .any(|watermark| {
            state
                .shared_through
                .is_some_and(|shared| watermark.position > shared)
        })
}

/// Remembers how far each member has come in the Raft log. A member that was reset cannot know that by itself.
fn update_seen_indexes(node: &Node) {
    let peers = node.live_cluster_peers().into_iter();
    let mut indexes: Vec<(u64, u64)> = peers
        .filter_map(|peer| Some((peer.sender?.raft_id, peer.applied_index)))
        .collect();
    if let Some(raft) = node.raft.handle.borrow().clone() {
        let metrics = raft.metrics().borrow().clone();
        // A later leader may remove entries that are not committed.
        let stored = metrics.replication.into_iter().flatten();
        indexes.extend(stored.filter_map(|(raft_id, matched)| {
            Some((raft_id, matched.min(metrics.last_applied)?.index + 1))
        }));
    }
    let members = node.raft.view.borrow().members.clone();
    let mut seen = node.raft.seen_indexes.lock();
    for (raft_id, index) in indexes {
        let highest = seen.entry(raft_id).or_default();
        *highest = index.max(*highest);
    }
    seen.retain(|raft_id, _| members.iter().any(|member| member.raft_id == *raft_id));
}

/// Whether peers have seen this member store Raft entries that it no longer has. If so, its disk was rolled back. It
/// may have forgotten votes, and the leader would not send those entries again.
///
/// # Errors
/// When the Raft log cannot be read.
pub async fn has_lost_raft_entries(
    node: &Node,
    raft_id: u64,
    raft_log: &LogStore,
) -> Result<bool, RaftStoreError> {
    // The heartbeats are read first, for the same reason as in `was_rolled_back`.
    let peers = node.live_cluster_peers();
    let seen = peers.iter().flat_map(|peer| &peer.seen_indexes);
    let seen = seen.filter(|seen| seen.raft_id == raft_id);
    let seen_index = seen.map(|seen| seen.index).max().unwrap_or(0);
    if raft_log.last_index()? >= seen_index {
        return Ok(false);
    }
    // The entries may have arrived in a snapshot.
    let state = node.database.state().await;
    Ok(state.is_ok_and(|state| state.applied.map_or(0, |applied| applied.index) < seen_index))
}

/// Gives the database new identities, so that it gets an initial sync from other nodes. Raft may have forgotten its
/// votes, so this node rejoins as a new member. This process restarts when it sees the new identities.
async fn renew_identity(node: &Node) -> Result<(), String> {
    let directory = PathBuf::from(node.config.cluster.raft_dir());
    // Discard the Raft identity first, because the rollback can no longer be detected after the renewal.
    RaftIdentity::discard(&directory).map_err(|error| error.to_string())?;
    let result = node.database.renew_identity().await;
    result.map_err(|error| error.to_string())?;
    node.alarms.is_rolled_back.send_replace(false);
    refresh_state(node).await;
    Ok(())
}
