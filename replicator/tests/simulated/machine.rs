//! A simulated node, and a client that writes to it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use proto::config::Cluster as ClusterConfig;
use proto::v1::{
    Change, ChangeMembersRequest, CreateDatabase, Delete, ListedMember, ProposeRequest,
    change::Kind, change_members_request, delete,
};
use replicator::app::{App, Environment};
use replicator::clock::{NodeClock, SystemClock};
use replicator::config::Config;
use replicator::node::Node;
use replicator::schema::membership::change_members;
use replicator::schema::propose;

use super::injected_bugs::{SimulatedHintStore, SimulatedRaftDisk};
use super::invariants::clocks::ClockChecker;
use super::network::SimulatedSockets;
use super::{InjectedBug, NODES, SeededRng};
use crate::common::clock::DatabaseClock;
use crate::common::database::ClusterObserver;
use crate::common::points::{ConflictRule, PointKey, VersionedValue};
use crate::common::{DatabaseModel, ModelServer};

/// The test data uses few distinct keys, so that different nodes write to the same ones.
const SERIES: u64 = 4;
const HOURS: u64 = 5;
const FIELDS: u64 = 2;

/// A value whose write was acknowledged to a client.
#[derive(Debug, Clone, Copy)]
pub struct AcknowledgedWrite {
    /// The id of the node that received the write.
    pub node_id: u32,
    pub position: u64,
    pub key: PointKey,
    pub value: VersionedValue,
    /// Whether the disk was lost before the value was replicated to another node.
    pub may_be_lost: bool,
}

/// A clock that may be wrong.
#[derive(Default)]
pub struct SkewedClock {
    pub ahead_ms: AtomicI64,
}

impl NodeClock for SkewedClock {
    fn now_ns(&self) -> i64 {
        SystemClock.now_ns() + self.ahead_ms.load(Ordering::Relaxed) * 1_000_000
    }

    /// Simulated time, which no fault affects.
    fn monotonic_ns(&self) -> i64 {
        SystemClock.now_ns()
    }
}

/// An operator's command to the remaining nodes.
#[derive(Clone)]
pub struct MembershipCommand {
    /// The index of the node to remove or add.
    pub index: usize,
    pub is_removal: bool,
}

/// The writes and changes that were acknowledged to clients, and the operator's command.
#[derive(Default)]
pub struct ClientHistory {
    pub command: Mutex<Option<MembershipCommand>>,
    pub changes: Mutex<BTreeSet<String>>,
    pub writes: Mutex<Vec<AcknowledgedWrite>>,
    pub change_attempts: AtomicU64,
    pub is_stopped: AtomicBool,
    pub clocks: ClockChecker,
    pub observer: Arc<ClusterObserver>,
}

/// The disks that a node loses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskLoss {
    Database,
    Replicator,
    Both,
}

fn address(index: usize) -> String {
    format!("n{}:8086", index + 1)
}

/// The parts of a node that survive a restart.
#[derive(Clone)]
pub struct SimulatedMachine {
    config: Config,
    pub model: DatabaseModel,
    pub hints: Arc<SimulatedHintStore>,
    pub clock: Arc<SkewedClock>,
    raft: Arc<SimulatedRaftDisk>,
    keeps_identity: bool,
    rng: Arc<SeededRng>,
    history: Arc<ClientHistory>,
}

impl SimulatedMachine {
    pub fn new(
        index: usize,
        (seed, bug): (u64, InjectedBug),
        home: &Path,
        history: &Arc<ClientHistory>,
    ) -> Self {
        let host = format!("n{}", index + 1);
        let peers = (0..NODES).filter(|other| *other != index);
        let peers: Vec<String> = peers.map(address).collect();
        let path_in_home = |name: &str| home.join(&host).join(name).display().to_string();
        let cluster = ClusterConfig {
            enabled: true,
            node_id: index as u32 + 1,
            cluster_addr: address(index),
            peers: peers.join(", "),
            replicator_addr: format!("{host}:8087"),
            database_grpc_addr: format!("{host}:8088"),
            replicator_grpc_addr: format!("{host}:8089"),
            socket_dir: path_in_home("run"),
            replicator_dir: path_in_home("replicator"),
            heartbeat_interval_secs: 1,
            anti_entropy_interval_secs: 1,
            secret: "s3cret".into(),
            ..ClusterConfig::default()
        };
        let mut model = DatabaseModel::new(index as u32 + 1);
        let clock = Arc::new(SkewedClock::default());
        model.clock = DatabaseClock::new(clock.clone());
        model.clock.ignores_cluster_time = bug == InjectedBug::Clocks;
        model.observer = Some(history.observer.clone());
        model.drops_writes = bug == InjectedBug::Watermarks;
        model.disk.lock().points.rule = match bug {
            InjectedBug::Deletes => ConflictRule::DeleteRemovesNewer,
            InjectedBug::Purges => ConflictRule::PurgesImmediately,
            InjectedBug::Ties => ConflictRule::LastArrivalWinsTies,
            _ => ConflictRule::NewestWins,
        };
        Self {
            config: Config {
                cluster,
                ..Config::default()
            },
            model,
            hints: Arc::new(SimulatedHintStore::new(bug)),
            clock,
            raft: Arc::new(SimulatedRaftDisk::new(bug)),
            keeps_identity: bug == InjectedBug::Identity,
            rng: Arc::new(SeededRng::new(seed * 100 + index as u64 + 1)),
            history: history.clone(),
        }
    }

    /// Replaces disks while the processes are down.
    pub fn lose_disks(&self, loss: DiskLoss, others: &[SimulatedMachine]) {
        if loss != DiskLoss::Replicator {
            let wal_id = self.model.wal_id();
            let is_replicated = |write: &AcknowledgedWrite| {
                let mut others = others
                    .iter()
                    .map(|other| other.model.stored_positions(wal_id));
                others.any(|stored| stored.contains(&write.position))
            };
            let mut writes = self.history.writes.lock();
            let all_writes = writes.iter_mut();
            for write in all_writes.filter(|write| write.node_id == self.model.node_id) {
                write.may_be_lost |= !is_replicated(write);
            }
            self.model.lose_disks();
        }
        if loss != DiskLoss::Database {
            self.hints.wipe();
            self.raft.wipe();
            let directory = PathBuf::from(&self.config.cluster.replicator_dir);
            if directory.exists() && !self.keeps_identity {
                std::fs::remove_dir_all(directory).unwrap();
            }
        }
    }

    /// Runs both processes and a client until they are killed.
    pub async fn run(self) -> turmoil::Result {
        let _database =
            ModelServer::start(&self.config, self.model.clone(), &SimulatedSockets).await;
        loop {
            self.history.clocks.record_start();
            self.raft.restart();
            let environment = Environment {
                hints: self.hints.clone(),
                raft: self.raft.clone(),
                random: self.rng.clone(),
                clock: self.clock.clone(),
                sockets: Arc::new(SimulatedSockets),
            };
            let app = App::start(self.config.clone(), environment).await?;
            tokio::select! {
                reason = app.wait_for_fatal_error() => return Err(reason.into()),
                // The process restarts.
                () = app.wait_until_outdated() => {}
                () = self.run_client(&app.node) => {}
            }
            app.kill().await;
        }
    }

    async fn run_client(&self, node: &Arc<Node>) {
        loop {
            let delay = Duration::from_millis(self.rng.below(300));
            tokio::time::sleep(delay).await;
            self.run_operator_command(node).await;
            if self.history.is_stopped.load(Ordering::Relaxed) {
                continue;
            }
            match self.rng.below(12) {
                0 => self.create_database(node).await,
                1 => self.delete(node).await,
                // Simulates WAL truncation after a flush.
                2 => self.model.truncate(self.model.acknowledged()),
                _ => self.write(),
            }
        }
    }

    /// Runs the operator's pending command, unless this node is its target.
    async fn run_operator_command(&self, node: &Arc<Node>) {
        let mut pending = self.history.command.lock().clone();
        let Some(command) =
            pending.take_if(|command| command.index + 1 != self.model.node_id as usize)
        else {
            return;
        };
        let (node_id, cluster_addr) = (command.index as u32 + 1, address(command.index));
        let request = if command.is_removal {
            ChangeMembersRequest {
                change: Some(change_members_request::Change::Remove(node_id)),
                remove_addr: cluster_addr,
            }
        } else {
            ChangeMembersRequest {
                change: Some(change_members_request::Change::Add(ListedMember {
                    node_id,
                    cluster_addr,
                })),
                ..ChangeMembersRequest::default()
            }
        };
        if change_members(node, request).await.is_ok() {
            let mut pending = self.history.command.lock();
            // Another node may have done it first.
            pending.take_if(|current| current.is_removal == command.is_removal);
        }
    }

    fn write(&self) {
        if !self.model.clock.is_time_known() {
            // Cluster time is not known yet, shortly after a start.
            return;
        }
        let random_key = || PointKey {
            series: self.rng.below(SERIES) as u8,
            hour: self.rng.below(HOURS) as u8,
            field: self.rng.below(FIELDS) as u8,
        };
        let count = 1 + self.rng.below(5);
        let mut points: Vec<(PointKey, u64)> = (0..count)
            .map(|_| (random_key(), self.rng.below(1000)))
            .collect();
        // A batch has only one value per key.
        points.sort_unstable();
        points.dedup_by_key(|(key, _)| *key);
        let (position, values) = self.model.write_points(&points);
        for (_, value) in &values {
            self.history.clocks.check(self.model.node_id, value.version);
        }
        let writes = values.into_iter().map(|(key, value)| AcknowledgedWrite {
            node_id: self.model.node_id,
            position,
            key,
            value,
            may_be_lost: false,
        });
        self.history.writes.lock().extend(writes);
    }

    async fn propose(&self, node: &Arc<Node>, kind: Kind) -> bool {
        let request = ProposeRequest {
            request_id: propose::new_request_id(node).into(),
            version: self.model.next_version(),
            change: Some(Change {
                pins: Vec::new(),
                kind: Some(kind),
            }),
            ..ProposeRequest::default()
        };
        propose::propose(node, request).await.is_ok()
    }

    async fn create_database(&self, node: &Arc<Node>) {
        let number = self.history.change_attempts.fetch_add(1, Ordering::Relaxed);
        let name = format!("d{number}");
        let kind = Kind::CreateDatabase(CreateDatabase {
            name: name.clone(),
            policy: None,
        });
        if self.propose(node, kind).await {
            self.history.changes.lock().insert(name);
        }
    }

    async fn delete(&self, node: &Arc<Node>) {
        let series = self.rng.below(SERIES).to_string();
        let kind = Kind::Delete(Delete {
            database: "db".into(),
            measurements: Some(delete::Measurements::Measurement(series)),
            min_time: i64::MIN,
            max_time: i64::MAX,
            ..Delete::default()
        });
        // The result is not needed, because the observer records every applied delete.
        let _result = self.propose(node, kind).await;
    }
}
