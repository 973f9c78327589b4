//! Replicates the WAL of this node's database to its peers, and the hints that remain from earlier WALs.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use proto::{NodeId, WalId};
use tokio::task::JoinSet;

use super::pipeline_set::{PipelineSet, founded_ms};
use crate::database_monitor::was_rolled_back;
use crate::hints::{HintStore, HintTask, HintedWal};
use crate::node::Node;
use crate::replication::shared::SharedQueue;
use crate::replication::state::{HintRange, QueueLimits, ReplicationQueue, start_position};
use crate::wal_reader::cursors::{CursorFile, SavedCursor};
use crate::wal_reader::{follow, progress};

/// The size in bytes of the in-memory buffer for this node's entries, which all pipelines share.
const RING_BYTES: usize = 64 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Replicates the current WAL of the database, and the hints that remain from earlier ones.
pub async fn run(node: Arc<Node>, store: Arc<dyn HintStore>) {
    let mut tasks = JoinSet::new();
    let mut current_wal: Option<WalId> = None;
    let mut started_wals: Vec<WalId> = Vec::new();

    loop {
        // Data written before the node was in a cluster is not replicated until the node bootstraps one.
        let state = node.database_status.state.borrow().clone();
        let state = state.filter(|state| !state.has_own_schema);
        let wal_id = state.as_ref().map(|state| WalId(state.log_id));
        let founded_ms = state.as_ref().and_then(founded_ms);
        let positions = state.and_then(|state| state.positions);
        let wal_end = positions.map_or(0, |positions| positions.visible);

        let hinted_wals = store.wals().unwrap_or_else(|error| {
            tracing::error!(%error, "cannot read earlier hints");
            Vec::new()
        });
        let mut other_wals = hinted_wals.iter().filter(|wal| Some(wal.wal_id) != wal_id);
        let has_earlier = other_wals.next().is_some();
        let earlier_flag = &node.replication.hint_log.has_earlier_wals;
        earlier_flag.store(has_earlier, Ordering::Relaxed);

        if let Some(wal_id) = wal_id {
            // Hints that remain from an earlier WAL of this node are sent, too.
            for old_wal in hinted_wals.into_iter().filter(|wal| wal.wal_id != wal_id) {
                if !started_wals.contains(&old_wal.wal_id)
                    && founded_ms.is_some_and(|time| keep_hints(&node, &*store, &old_wal, time))
                {
                    started_wals.push(old_wal.wal_id);
                    let range = Some(old_wal.range);
                    let task = replicate_wal(
                        &node,
                        &store,
                        old_wal.wal_id,
                        range,
                        old_wal.range.through,
                        None,
                    );
                    tasks.spawn(task);
                }
            }

            if current_wal != Some(wal_id) && !started_wals.contains(&wal_id) {
                current_wal = Some(wal_id);
                started_wals.push(wal_id);
                let hinted_wals = store.wals().unwrap_or_default();
                let range = hinted_wals
                    .iter()
                    .find(|wal| wal.wal_id == wal_id)
                    .map(|wal| wal.range);

                // A cursor or hint beyond the end of the WAL means that the database was rolled back.
                let saved_cursors =
                    CursorFile::load(&PathBuf::from(node.config.cluster.state_dir()))
                        .for_wal(wal_id);
                let cursor_position =
                    |cursor: &SavedCursor| cursor.confirmed.max(cursor.scanned_through);
                let hinted_through = range.map_or(0, |range| range.through);
                if saved_cursors
                    .values()
                    .map(cursor_position)
                    .chain([hinted_through])
                    .any(|position| position > wal_end)
                    // This is the last chance to ask the peers, since streaming the WAL hides what they know of it.
                    || was_rolled_back(&node).await
                {
                    node.alarms.is_rolled_back.send_replace(true);
                    continue;
                }

                let peers = node.directory.peers().into_iter();
                let peer_positions =
                    peers.map(|peer| saved_cursors.get(&peer.address).map_or(0, cursor_position));
                let after = start_position(peer_positions, range);
                tasks.spawn(replicate_wal(
                    &node,
                    &store,
                    wal_id,
                    range,
                    after,
                    Some(wal_end),
                ));
            }
        }

        tokio::time::sleep(POLL_INTERVAL).await;
        while let Some(result) = tasks.try_join_next() {
            if let Err(error) = result {
                node.alarms
                    .fatal
                    .send_replace(Some(format!("replication task failed: {error}")));
            }
        }
    }
}

/// Returns true if the hints of an earlier WAL were written in the cluster that was founded at `founded_ms`. Otherwise
/// it discards them, because they refer to the schema of a cluster that this node has left.
fn keep_hints(node: &Node, store: &dyn HintStore, hinted: &HintedWal, founded_ms: u64) -> bool {
    let cursors = CursorFile::load(&PathBuf::from(node.config.cluster.state_dir()));
    let written_in = cursors.founded_ms.get(&hinted.wal_id.to_string());
    if written_in.is_none_or(|time| *time == founded_ms) {
        return true;
    }
    if let Err(error) = store.truncate(hinted.wal_id, hinted.range.through, true) {
        tracing::error!(%error, "cannot discard the hints for another cluster");
    }
    false
}

/// Replicates one WAL to all peers. If it is the database's current WAL, `wal_end` is its latest position. For an
/// earlier WAL, `wal_end` is `None`, and only the remaining hints are sent.
fn replicate_wal(
    node: &Arc<Node>,
    store: &Arc<dyn HintStore>,
    wal_id: WalId,
    hint_range: Option<HintRange>,
    after: u64,
    wal_end: Option<u64>,
) -> impl Future<Output = ()> + Send + use<> {
    let node = node.clone();
    let store = store.clone();
    async move {
        let limits = QueueLimits {
            ring_bytes: RING_BYTES,
            hint_delay_ms: proto::limits::HINT_DELAY_MS,
            hints_enabled: node.config.hinted_handoff.enabled,
        };
        let node_id = NodeId(node.config.cluster.node_id);
        let mut queue = ReplicationQueue::new(limits, after, hint_range);
        queue.record_wal_end(wal_end.unwrap_or(u64::MAX));
        let shared_queue = SharedQueue::new(wal_id, node_id, queue, wal_end.is_some());

        let directory = PathBuf::from(node.config.cluster.state_dir());
        let saved_cursors = CursorFile::load(&directory).for_wal(wal_id);
        let pipelines = PipelineSet::new(
            node.clone(),
            shared_queue.clone(),
            store.clone(),
            saved_cursors,
        );

        let mut tasks = JoinSet::new();
        tasks.spawn(pipelines.clone().run(directory));
        let hint_task = HintTask {
            queue: shared_queue.clone(),
            store,
            limits: node.config.hinted_handoff.clone(),
            state: node.replication.hint_log.clone(),
            clock: node.clock.clone(),
            fatal: node.alarms.fatal.clone(),
        };
        tasks.spawn(hint_task.run());

        if wal_end.is_none() {
            wait_until_sent(&shared_queue).await;
            return;
        }

        *node.replication.queue.write() = Some(shared_queue.clone());
        tasks.spawn(publish_pipeline_states(node.clone(), pipelines));
        let consumed = Arc::new(AtomicU64::new(0));
        let progress_task = progress::run(node.clone(), shared_queue.clone(), consumed.clone());
        tasks.spawn(progress_task);

        let follow::FollowEnd::WalReplaced =
            follow::run(&node.database, &shared_queue, &consumed).await;
        tracing::error!(log = %wal_id, "the database has a new WAL: sending the rest of the old one first");
        wait_until_sent(&shared_queue).await;
    }
}

/// Keeps the published pipeline states up to date, for status pages and for the database.
async fn publish_pipeline_states(node: Arc<Node>, pipelines: Arc<PipelineSet>) {
    loop {
        *node.replication.pipelines.write() = pipelines.states();
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Waits until every peer has confirmed all entries or has been notified of a gap.
async fn wait_until_sent(queue: &SharedQueue) {
    let mut changes = queue.subscribe();
    loop {
        let is_sent = queue.read(|queue| {
            queue.hint_range().is_none()
                && queue.peers().keys().all(|peer| queue.is_caught_up(peer))
        });
        if is_sent {
            return;
        }
        let _timeout = tokio::time::timeout(POLL_INTERVAL, changes.changed()).await;
    }
}
