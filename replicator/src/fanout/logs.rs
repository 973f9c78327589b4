//! Replicates the WAL of this node's database to its peers, and the hints that remain from earlier WALs.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use proto::{LogId, NodeId};
use tokio::task::JoinSet;

use super::pipelines::Pipelines;
use crate::feed::shared::SharedFeed;
use crate::feed::state::{Feed, Limits, Range, begin};
use crate::hints::{HintStore, HintTask};
use crate::intake::cursors::{Cursors, SavedCursor};
use crate::intake::{follow, progress};
use crate::node::Node;

/// Memory for own entries in bytes, shared by all pipelines.
const RING_BYTES: usize = 64 << 20;
/// Milliseconds that an entry waits for a peer before it goes to the hint log.
const PATIENCE_MS: u64 = 2000;
const STATE_EACH: Duration = Duration::from_millis(500);

/// Replicates the current WAL of the database, and the hints that remain from earlier ones.
pub async fn run(node: Arc<Node>, store: Arc<dyn HintStore>) {
    let mut logs = JoinSet::new();
    let mut current: Option<LogId> = None;
    let mut begun: Vec<LogId> = Vec::new();
    loop {
        // Data from before a node was in a cluster is not replicated until the node founds one.
        let state = node.observed.state.borrow().clone();
        let state = state.filter(|state| !state.has_own_schema);
        let log = state.as_ref().map(|state| LogId(state.log_id));
        let positions = state.and_then(|state| state.positions);
        let end = positions.map_or(0, |positions| positions.visible);
        let held = store.logs().unwrap_or_else(|error| {
            tracing::error!(%error, "cannot read earlier hints");
            Vec::new()
        });
        let mut of_others = held.iter().filter(|held| Some(held.log) != log);
        let has_earlier = of_others.next().is_some();
        let earlier = &node.sending.hinting.of_earlier_logs;
        earlier.store(has_earlier, Ordering::Relaxed);
        if let Some(log) = log {
            // Hints that remain from an earlier WAL of this node are sent, too.
            for left in held.into_iter().filter(|held| held.log != log) {
                if !begun.contains(&left.log) {
                    begun.push(left.log);
                    let range = Some(left.range);
                    let line = line(&node, &store, left.log, range, left.range.through, None);
                    logs.spawn(line);
                }
            }
            if current != Some(log) && !begun.contains(&log) {
                current = Some(log);
                begun.push(log);
                let held = store.logs().unwrap_or_default();
                let range = held
                    .iter()
                    .find(|held| held.log == log)
                    .map(|held| held.range);
                let saved = Cursors::load(&PathBuf::from(node.config.cluster.state_dir())).of(log);
                let known = |cursor: &SavedCursor| cursor.answered.max(cursor.seen);
                let hinted = range.map_or(0, |range| range.through);
                if saved
                    .values()
                    .map(known)
                    .chain([hinted])
                    .any(|known| known > end)
                {
                    node.alarms.is_rolled_back.send_replace(true);
                    continue;
                }
                let peers = node.directory.peers().into_iter();
                let known = peers.map(|peer| saved.get(&peer.address).map_or(0, known));
                let after = begin(known, range);
                logs.spawn(line(&node, &store, log, range, after, Some(end)));
            }
        }
        tokio::time::sleep(STATE_EACH).await;
        while let Some(ended) = logs.try_join_next() {
            if let Err(error) = ended {
                node.alarms
                    .fatal
                    .send_replace(Some(format!("replication ended: {error}")));
            }
        }
    }
}

/// Replicates one WAL to all peers. For the current WAL of the database, `wal_end` is the position that it has reached
/// by now. Without `wal_end`, only the hints of an earlier WAL are left.
fn line(
    node: &Arc<Node>,
    store: &Arc<dyn HintStore>,
    log: LogId,
    range: Option<Range>,
    after: u64,
    end: Option<u64>,
) -> impl Future<Output = ()> + Send + use<> {
    let (node, store) = (node.clone(), store.clone());
    async move {
        let limits = Limits {
            ring_bytes: RING_BYTES,
            patience_ms: PATIENCE_MS,
            hints: node.config.hinted_handoff.enabled,
        };
        let node_id = NodeId(node.config.cluster.node_id);
        let mut feed = Feed::new(limits, after, range);
        feed.note_end(end.unwrap_or(u64::MAX));
        let shared = SharedFeed::new(log, node_id, feed, end.is_some());
        let directory = PathBuf::from(node.config.cluster.state_dir());
        let saved = Cursors::load(&directory).of(log);
        let pipelines = Pipelines::new(node.clone(), shared.clone(), store.clone(), saved);
        let mut tasks = JoinSet::new();
        tasks.spawn(pipelines.clone().keep(directory));
        let hints = HintTask {
            feed: shared.clone(),
            store,
            bounds: node.config.hinted_handoff.clone(),
            state: node.sending.hinting.clone(),
            wall: node.wall.clone(),
            fatal: node.alarms.fatal.clone(),
        };
        tasks.spawn(hints.run());
        if end.is_none() {
            wait_until_sent(&shared).await;
            return;
        }
        *node.sending.feed.write() = Some(shared.clone());
        tasks.spawn(show_pipelines(node.clone(), pipelines));
        let consumed = Arc::new(AtomicU64::new(0));
        let telling = progress::run(node.clone(), shared.clone(), consumed.clone());
        tasks.spawn(telling);
        let follow::Ended::OtherLog = follow::run(&node.database, &shared, &consumed).await;
        tracing::error!(%log, "the database has a new WAL: sending the rest of the old one first");
        wait_until_sent(&shared).await;
    }
}

/// Keeps the published pipeline states up to date, for status pages and for the database.
async fn show_pipelines(node: Arc<Node>, pipelines: Arc<Pipelines>) {
    loop {
        *node.sending.pipelines.write() = pipelines.states();
        tokio::time::sleep(STATE_EACH).await;
    }
}

/// Waits until every peer has confirmed everything, or was told about a gap.
async fn wait_until_sent(feed: &SharedFeed) {
    let mut changes = feed.changes();
    loop {
        let is_sent = feed.read(|feed| {
            feed.hints().is_none() && feed.peers().keys().all(|peer| feed.is_current(peer))
        });
        if is_sent {
            return;
        }
        let _over = tokio::time::timeout(STATE_EACH, changes.changed()).await;
    }
}
