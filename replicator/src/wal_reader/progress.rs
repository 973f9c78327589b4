//! Reports replication progress to the database.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use proto::v1::{Clock, PeerProgress, ProgressUpdate, ReadinessLag, Role};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::backlog;
use crate::heartbeat::introduction::local_introduction;
use crate::node::Node;
use crate::replication::shared::SharedQueue;
use crate::replication::state::PeerCursor;

/// The longest interval between updates. It keeps the database's lease and cluster time from expiring.
const MAX_UPDATE_INTERVAL: Duration = Duration::from_millis(250);
/// The shortest interval between updates. It is tiny because quorum writes wait for these updates.
const MIN_UPDATE_INTERVAL: Duration = Duration::from_millis(1);
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Sends updates. Never returns.
pub async fn run(node: Arc<Node>, queue: Arc<SharedQueue>, consumed_bytes: Arc<AtomicU64>) {
    loop {
        let (updates, receiver) = mpsc::channel(1);
        let stream = ReceiverStream::new(receiver);
        let send_updates = async {
            let mut changes = queue.subscribe();
            let mut last_runs = node.last_runs.subscribe();
            last_runs.mark_changed();
            loop {
                let mut update = build_update(&node, &queue, &consumed_bytes);
                // Updates are frequent, so include the last runs only when they have changed.
                if last_runs.has_changed().unwrap_or(false) {
                    update.last_runs = last_runs.borrow_and_update().list();
                }
                if updates.send(update).await.is_err() {
                    return;
                }
                let _timeout = tokio::time::timeout(MAX_UPDATE_INTERVAL, changes.changed()).await;
                tokio::time::sleep(MIN_UPDATE_INTERVAL).await;
            }
        };
        tokio::select! {
            result = node.database.report_progress(stream) => {
                if let Err(error) = result {
                    tracing::debug!(%error, "cannot report replication progress to the database");
                }
            }
            () = send_updates => {}
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

fn build_update(node: &Node, queue: &SharedQueue, consumed_bytes: &AtomicU64) -> ProgressUpdate {
    let peer_timeout = node.peer_timeout();
    let cursors = queue.read(|queue| queue.peers().clone());
    let acknowledged = queue.acknowledged.load(Ordering::Acquire);
    let mut runs_settled_ns = 0;
    let mut backlog_ms = 0;
    let mut member_requires_credentials = false;

    let peer_progress = |(address, cursor): (String, PeerCursor)| {
        let state = node.replication.pipeline(&address);
        let heartbeat = node.directory.last_heartbeat(&address);
        let sender = heartbeat
            .as_ref()
            .and_then(|heartbeat| heartbeat.introduction.sender.clone());

        if let Some(heartbeat) = &heartbeat
            && node.is_same_cluster(sender.as_ref())
        {
            let peer = &heartbeat.introduction;
            runs_settled_ns = runs_settled_ns.max(peer.runs_settled_ns);
            member_requires_credentials |= peer.requires_credentials;
            if heartbeat.received_at.elapsed() <= peer_timeout {
                backlog_ms = backlog_ms.max(backlog::incoming_ms(node.address(), [peer]));
            }
        }

        let (node_id, db_id) = state.map_or((0, 0), |state| {
            (
                state.node_id.load(Ordering::Relaxed),
                state.db_id.load(Ordering::Relaxed),
            )
        });
        let node_id = choose_id(sender.as_ref().map(|sender| sender.node_id.into()), node_id);

        PeerProgress {
            node_id: u32::try_from(node_id).unwrap_or(0),
            db_id: choose_id(sender.as_ref().map(|sender| sender.db_id), db_id),
            position: cursor.confirmed,
            gap_end: if cursor.has_pending_gap {
                // The gap has not been reported to the peer yet.
                cursor.confirmed
            } else {
                cursor.gap_end
            },
            dropped_through: cursor.dropped_through,
            settled_version: (heartbeat.as_ref())
                .map_or(0, |heartbeat| heartbeat.introduction.settled_version),
            syncing_round: (heartbeat.as_ref())
                .map_or(0, |heartbeat| heartbeat.introduction.syncing_round),
            // A peer that cannot read its data is no better choice for clients than this node.
            is_whole: node.is_same_cluster(sender.as_ref())
                && !node.sessions.is_unreadable(&address)
                && heartbeat
                    .as_ref()
                    .is_some_and(|heartbeat| heartbeat.introduction.is_whole),
            alive: heartbeat
                .is_some_and(|heartbeat| heartbeat.received_at.elapsed() <= peer_timeout),
            replicator_addr: node.directory.replicator_addr(&address).unwrap_or_default(),
            cluster_addr: address,
        }
    };

    let peers = cursors.into_iter().map(peer_progress);
    let peers = peers.take(proto::limits::MAX_MEMBERS).collect();

    // This borrows the view too, so it must come first.
    let readiness_lag = readiness_lag(node);
    let view = node.raft.view.borrow();
    let member_count = match view.members.len() {
        0 => node.seeds.addresses.len(),
        member_count => member_count,
    };

    ProgressUpdate {
        log_id: queue.wal_id.0,
        acknowledged,
        consumed: consumed_bytes.load(Ordering::Relaxed),
        peers,
        members: u32::try_from(member_count).unwrap_or(u32::MAX),
        clock: node.directory.is_time_known().then(|| Clock {
            offset_ms: node.directory.cluster_offset_ms(),
            bound_ms: node.config.cluster.max_clock_skew_ms,
            now_ns: node.directory.cluster_now_ns(),
        }),
        role: Some(Role {
            leads: view.lease_ms > 0,
            lease_ms: view.lease_ms,
            term: view.term,
        }),
        last_runs: Vec::new(),
        synced_percent: node.sessions.percent(),
        replicated_below: node.replicated_everywhere.load(Ordering::Relaxed),
        runs_settled_ns,
        backlog_ms,
        readiness_lag,
        member_requires_credentials,
    }
}

/// A peer's id from its last response to a delivery, or else from its last heartbeat; 0 if there was neither.
fn choose_id(heartbeat_id: Option<u64>, response_id: u64) -> u64 {
    match response_id {
        0 => heartbeat_id.unwrap_or(0),
        response_id => response_id,
    }
}

fn readiness_lag(node: &Node) -> Option<ReadinessLag> {
    let half_alive = node.half_alive.lock().clone();
    if half_alive.is_empty() {
        return None;
    }

    Some(backlog::readiness_lag(
        &local_introduction(node),
        &node.live_cluster_peers(),
        &half_alive,
    ))
}
