//! Reports replication progress to the database.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use proto::v1::{Clock, PeerProgress, ProgressUpdate, Role};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::feed::shared::SharedFeed;
use crate::feed::state::Cursor;
use crate::node::Node;

/// Longest interval between updates, so that leases and clocks do not expire.
const EACH: Duration = Duration::from_millis(250);
/// Shortest interval between updates. Quorum writes wait for them.
const GATHER: Duration = Duration::from_millis(1);
const RETRY: Duration = Duration::from_millis(500);

/// Sends updates. Never returns.
pub async fn run(node: Arc<Node>, feed: Arc<SharedFeed>, consumed: Arc<AtomicU64>) {
    loop {
        let (updates, receiver) = mpsc::channel(1);
        let stream = ReceiverStream::new(receiver);
        let telling = async {
            let mut changes = feed.changes();
            let mut last_runs = node.last_runs.subscribe();
            last_runs.mark_changed();
            loop {
                let mut update = update(&node, &feed, &consumed);
                // Updates are frequent, so the list is sent only after a change.
                if last_runs.has_changed().unwrap_or(false) {
                    update.last_runs = last_runs.borrow_and_update().list();
                }
                if updates.send(update).await.is_err() {
                    return;
                }
                let _over = tokio::time::timeout(EACH, changes.changed()).await;
                tokio::time::sleep(GATHER).await;
            }
        };
        tokio::select! {
            ended = node.database.progress(stream) => {
                if let Err(error) = ended {
                    tracing::debug!(%error, "cannot report replication progress to the database");
                }
            }
            () = telling => {}
        }
        tokio::time::sleep(RETRY).await;
    }
}

fn update(node: &Node, feed: &SharedFeed, consumed: &AtomicU64) -> ProgressUpdate {
    let silence = node.silence();
    let cursors = feed.read(|feed| feed.peers().clone());
    let acknowledged = feed.acknowledged.load(Ordering::Acquire);
    let peer = |(address, cursor): (String, Cursor)| {
        let state = node.sending.pipeline(&address);
        let heard = node.directory.last_heard(&address);
        let sender = heard
            .as_ref()
            .and_then(|heard| heard.introduction.sender.clone());
        let known = |told: Option<u64>, answered: u64| match answered {
            0 => told.unwrap_or(0),
            answered => answered,
        };
        let (node_id, db_id) = state.map_or((0, 0), |state| {
            (
                state.node_id.load(Ordering::Relaxed),
                state.db_id.load(Ordering::Relaxed),
            )
        });
        let node_id = known(sender.as_ref().map(|sender| sender.node_id.into()), node_id);
        PeerProgress {
            node_id: u32::try_from(node_id).unwrap_or(0),
            db_id: known(sender.as_ref().map(|sender| sender.db_id), db_id),
            position: cursor.answered,
            gap_end: match cursor.owes_gap {
                // A gap that the peer was not told about yet.
                true => cursor.answered,
                false => cursor.gap_end,
            },
            dropped_through: cursor.dropped_through,
            alive: heard.is_some_and(|heard| heard.at.elapsed() <= silence),
            cluster_addr: address,
        }
    };
    let raft = node.raft.view.borrow();
    let members = match raft.members.len() {
        0 => node.seeds.addresses.len(),
        members => members,
    };
    ProgressUpdate {
        log_id: feed.log.0,
        acknowledged,
        consumed: consumed.load(Ordering::Relaxed),
        peers: cursors
            .into_iter()
            .map(peer)
            .take(proto::limits::MEMBERS_MAX)
            .collect(),
        members: u32::try_from(members).unwrap_or(u32::MAX),
        clock: node.directory.knows_time().then(|| Clock {
            offset_ms: node.directory.cluster_offset_ms(),
            bound_ms: node.config.cluster.max_clock_skew_ms,
            now_ns: node.directory.cluster_now_ns(),
        }),
        role: Some(Role {
            leads: raft.lease_ms > 0,
            lease_ms: raft.lease_ms,
            term: raft.term,
        }),
        last_runs: Vec::new(),
        synced_percent: node.sessions.percent(),
        put_out: node.removed.lock().clone().unwrap_or_default(),
    }
}
