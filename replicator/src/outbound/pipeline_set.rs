//! Runs one pipeline per peer, as peers come and go.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use proto::ClusterId;
use proto::config::PeerAddress;
use proto::v1::StateResponse;
use tokio::task::JoinHandle;

use super::pipeline::PeerPipeline;
use crate::hints::HintStore;
use crate::node::Node;
use crate::peer::client::{PeerClient, RequestOrigin};
use crate::replication::PipelineState;
use crate::replication::shared::SharedQueue;
use crate::replication::state::PeerCursor;
use crate::wal_reader::cursors::{CursorFile, SavedCursor};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// When a database's cluster was founded, which `--force-new-cluster` does not change; 0 if an earlier release did that.
#[must_use]
pub fn founded_ms(state: &StateResponse) -> Option<u64> {
    let list = state.member_list.as_ref();
    let founding = list.and_then(|list| list.founding.as_ref());
    (!state.cluster_id.is_empty()).then(|| founding.map_or(0, |founding| founding.founded_ms))
}

/// The pipelines of one WAL.
pub struct PipelineSet {
    node: Arc<Node>,
    queue: Arc<SharedQueue>,
    store: Arc<dyn HintStore>,
    running: Mutex<BTreeMap<String, RunningPipeline>>,
    saved_cursors: BTreeMap<String, SavedCursor>,
}

struct RunningPipeline {
    state: Arc<PipelineState>,
    task: JoinHandle<()>,
}

impl Drop for RunningPipeline {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl PipelineSet {
    #[must_use]
    pub fn new(
        node: Arc<Node>,
        queue: Arc<SharedQueue>,
        store: Arc<dyn HintStore>,
        saved_cursors: BTreeMap<String, SavedCursor>,
    ) -> Arc<Self> {
        let pipelines = Self {
            node,
            queue,
            store,
            running: Mutex::default(),
            saved_cursors,
        };
        pipelines.reconcile();
        Arc::new(pipelines)
    }

    /// The state of each pipeline, by the address of its peer.
    #[must_use]
    pub fn states(&self) -> BTreeMap<String, Arc<PipelineState>> {
        let running = self.running.lock();
        let states = running.iter();
        states
            .map(|(address, running)| (address.clone(), running.state.clone()))
            .collect()
    }

    /// Starts and stops pipelines so that each peer has one.
    pub fn reconcile(&self) {
        let peers = self.node.directory.peers();
        let mut running = self.running.lock();
        running.retain(|address, _| {
            let is_still_peer = peers.iter().any(|peer| peer.address == *address);
            if !is_still_peer {
                self.queue.update(|queue| queue.remove_peer(address));
            }
            is_still_peer
        });
        for peer in peers {
            if !running.contains_key(&peer.address) {
                running.insert(peer.address.clone(), self.spawn_pipeline(peer));
            }
        }
    }

    fn spawn_pipeline(&self, peer: PeerAddress) -> RunningPipeline {
        let saved = self.saved_cursors.get(&peer.address);
        let cursor = saved.map_or_else(PeerCursor::default, PeerCursor::from);
        self.queue
            .update(|queue| queue.add_peer(&peer.address, cursor));

        let state = Arc::new(PipelineState::default());
        let node = self.node.clone();
        let wal_id = self.queue.wal_id.to_string();
        let origin = move || RequestOrigin {
            node_id: node.config.cluster.node_id,
            wal_id: wal_id.clone(),
            // Empty until the cluster id is known.
            cluster_id: ClusterId::from_bytes(&node.cluster_id())
                .map_or_else(String::new, |id| id.to_string()),
            secret: node.config.cluster.secret.clone(),
        };

        let node = self.node.clone();
        let address = peer.address.clone();
        let directory = node.directory.clone();
        let peer_address = address.clone();
        let pipeline = PeerPipeline {
            queue: self.queue.clone(),
            store: self.store.clone(),
            client: PeerClient::new(peer.clone(), &self.node.directory),
            peer,
            origin: Arc::new(origin),
            block_reason: Arc::new(move || node.directory.block_reason(&address)),
            peer_storage_ids: Arc::new(move || {
                let heartbeat = directory.last_heartbeat(&peer_address);
                let introduction = heartbeat
                    .map(|heartbeat| heartbeat.introduction)
                    .unwrap_or_default();
                match introduction.log_id {
                    // The peer's database does not respond.
                    0 => (0, 0, 0),
                    wal_id => (
                        introduction.sender.map_or(0, |sender| sender.db_id),
                        wal_id,
                        introduction.syncing_round,
                    ),
                }
            }),
            is_rolled_back: self.node.alarms.is_rolled_back.clone(),
            max_bytes: self.node.config.cluster.replication_max_coalesce_body_bytes,
            state: state.clone(),
            random: self.node.random.clone(),
        };

        RunningPipeline {
            state,
            task: tokio::spawn(pipeline.run()),
        }
    }

    /// Starts and stops pipelines as peers change, and saves the cursors. Never returns.
    pub async fn run(self: Arc<Self>, directory: PathBuf) {
        let mut last_saved = None;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.reconcile();
            let (cursors, acknowledged) = self.cursors();
            let acknowledge = || {
                self.queue
                    .acknowledged
                    .store(acknowledged, Ordering::Release);
            };
            let content = (cursors, self.founded_ms());
            if last_saved.as_ref() == Some(&content) {
                acknowledge();
                continue;
            }
            let (cursors, founded_ms) = content.clone();
            match self.save(&directory, cursors, founded_ms).await {
                Ok(()) => {
                    last_saved = Some(content);
                    acknowledge();
                    self.queue.update(|_| ());
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot save cursors; more entries will be resent after a restart");
                }
            }
        }
    }

    /// When this node's cluster was founded, if this is the current WAL and the node is in a cluster.
    fn founded_ms(&self) -> Option<u64> {
        self.node.read_state(|state| {
            if state.log_id != self.queue.wal_id.0 {
                return None;
            }
            founded_ms(state)
        })
    }

    fn cursors(&self) -> (BTreeMap<String, SavedCursor>, u64) {
        let (cursors, acknowledged) = self.queue.update_silently(|queue| queue.checkpoint());
        let saved = cursors
            .iter()
            .map(|(peer, cursor)| (peer.clone(), cursor.into()));
        (saved.collect(), acknowledged)
    }

    async fn save(
        &self,
        directory: &std::path::Path,
        cursors: BTreeMap<String, SavedCursor>,
        founded_ms: Option<u64>,
    ) -> std::io::Result<()> {
        let directory = directory.to_path_buf();
        let wal_id = self.queue.wal_id.to_string();
        let hinted_wals = self.store.wals().unwrap_or_default();
        let save = move || {
            let mut file = CursorFile::load(&directory);
            // Keep the cursors of an earlier WAL for as long as the hint log has entries from that WAL.
            file.wals
                .retain(|id, _| hinted_wals.iter().any(|wal| wal.wal_id.to_string() == *id));
            file.founded_ms
                .extend(founded_ms.map(|time| (wal_id.clone(), time)));
            file.wals.insert(wal_id, cursors);
            file.founded_ms.retain(|id, _| file.wals.contains_key(id));
            file.save(&directory)
        };
        crate::blocking::run(save)
            .await
            .map_err(std::io::Error::other)?
    }
}
