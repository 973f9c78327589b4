//! A simulated node: its disks, its clock and its two processes.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use proto::config::Cluster as ClusterConfig;
use proto::v1::ListedMember;
use replicator::app::{App, Environment};
use replicator::clock::{NodeClock, SystemClock};
use replicator::config::Config;
use replicator::node::Node;
use tokio::sync::watch;

use super::client::ClientHistory;
use super::injected_bugs::{SimulatedHintStore, SimulatedRaftDisk};
use super::network::{DATABASE_PORT, Firewall, SimulatedSockets};
use super::{InjectedBug, NODES, SeededRng};
use crate::common::clock::DatabaseClock;
use crate::common::points::{ConflictRule, Tombstone};
use crate::common::{DatabaseModel, ModelServer};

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

/// The disks that a node loses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskLoss {
    Database,
    Replicator,
    Both,
}

pub fn address(index: usize, port: u16) -> String {
    format!("n{}:{port}", index + 1)
}

/// The parts of a node that survive a restart.
#[derive(Clone)]
pub struct SimulatedMachine {
    /// The processes read it when they start.
    pub config: Arc<Mutex<Config>>,
    pub runs_database: watch::Sender<bool>,
    pub runs_replicator: watch::Sender<bool>,
    /// If true, the node may be in a second cluster, where a delete would not reach all points.
    pub may_be_apart: Arc<AtomicBool>,
    /// If true, the node first runs outside a cluster for a while.
    pub is_standalone: Arc<AtomicBool>,
    pub model: DatabaseModel,
    pub hints: Arc<SimulatedHintStore>,
    pub clock: Arc<SkewedClock>,
    pub(super) raft: Arc<SimulatedRaftDisk>,
    sockets: SimulatedSockets,
    /// The state of the replicator that was started last.
    node: Arc<Mutex<Weak<Node>>>,
    keeps_identity: bool,
    pub(super) rng: Arc<SeededRng>,
    pub(super) history: Arc<ClientHistory>,
}

impl SimulatedMachine {
    pub fn new(
        index: usize,
        seed: u64,
        bug: InjectedBug,
        home: &Path,
        history: &Arc<ClientHistory>,
        firewall: &Firewall,
    ) -> Self {
        let host = format!("n{}", index + 1);
        let peers = (0..NODES).filter(|other| *other != index);
        let peers: Vec<String> = peers.map(|other| address(other, DATABASE_PORT)).collect();
        let path_in_home = |name: &str| home.join(&host).join(name).display().to_string();
        let cluster = ClusterConfig {
            enabled: true,
            node_id: index as u32 + 1,
            cluster_addr: address(index, DATABASE_PORT),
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
        model.always_inherits = bug == InjectedBug::Losses;
        model.disk.lock().points.rule = match bug {
            InjectedBug::Deletes => ConflictRule::DeleteRemovesNewer,
            InjectedBug::Purges => ConflictRule::PurgesImmediately,
            InjectedBug::Resets => ConflictRule::TrustsOldValues,
            InjectedBug::Ties => ConflictRule::LastArrivalWinsTies,
            _ => ConflictRule::NewestWins,
        };
        Self {
            config: Arc::new(Mutex::new(Config {
                cluster,
                ..Config::default()
            })),
            runs_database: watch::Sender::new(true),
            runs_replicator: watch::Sender::new(true),
            may_be_apart: Arc::default(),
            is_standalone: Arc::default(),
            model,
            hints: Arc::new(SimulatedHintStore::new(bug)),
            clock,
            raft: Arc::new(SimulatedRaftDisk::new(bug)),
            sockets: SimulatedSockets {
                host,
                firewall: firewall.clone(),
            },
            node: Arc::default(),
            keeps_identity: bug == InjectedBug::Identity,
            rng: Arc::new(SeededRng::new(seed * 100 + index as u64 + 1)),
            history: history.clone(),
        }
    }

    pub fn node(&self) -> Arc<Node> {
        self.node.lock().upgrade().expect("the replicator runs")
    }

    pub fn listed(&self) -> ListedMember {
        ListedMember {
            node_id: self.model.node_id,
            cluster_addr: self.config.lock().cluster.cluster_addr.clone(),
        }
    }

    /// Notes that the values which this node has and `others` lack may be lost.
    pub fn excuse_own_values(&self, others: &[SimulatedMachine]) {
        for write in self.history.writes.lock().iter_mut() {
            let has_value = |machine: &SimulatedMachine| {
                machine.model.disk.lock().points.values.get(&write.key) >= Some(&write.value)
            };
            let mut others =
                (others.iter()).filter(|other| other.model.node_id != self.model.node_id);
            write.may_be_lost |= has_value(self) && !others.any(has_value);
        }
    }

    /// Replaces disks while the processes are down.
    pub fn lose_disks(&self, loss: DiskLoss) {
        if loss != DiskLoss::Replicator {
            self.model.lose_disks();
        }
        if loss != DiskLoss::Database {
            self.hints.wipe();
            self.raft.wipe();
            let directory = PathBuf::from(&self.config.lock().cluster.replicator_dir);
            if directory.is_dir() && !self.keeps_identity {
                std::fs::remove_dir_all(directory).unwrap();
            }
        }
    }

    /// Runs both processes and their clients until the machine crashes.
    pub async fn run(self) -> turmoil::Result {
        let config = self.config.lock().clone();
        if self.is_standalone.swap(false, Ordering::Relaxed) {
            self.run_standalone();
        }
        tokio::select! {
            result = self.run_database(&config) => result,
            result = self.run_replicator(&config) => result,
        }
    }

    /// Writes and deletes points. Like a real database, the model then forgets the delete and keeps its WAL.
    fn run_standalone(&self) {
        (0..20).for_each(|_| self.write());
        let delete = Tombstone {
            version: self.model.next_version(),
            series: 0,
        };
        self.history.observer.deletes.lock().push(delete);
        let mut disk = self.model.disk.lock();
        disk.points.tombstone(delete);
        disk.points.purge(delete.version + 1);
        disk.max_version = delete.version + 1;
        disk.changes.push("standalone".into());
        // Zero would stand for no schema.
        disk.schema_since_ms = self.clock.now_ms().saturating_sub(1000).max(1);
    }

    async fn run_database(&self, config: &Config) -> turmoil::Result {
        let mut runs = self.runs_database.subscribe();
        loop {
            runs.wait_for(|runs| *runs).await?;
            self.model.syncing_round.fetch_add(1, Ordering::Relaxed);
            let server = ModelServer::start(config, self.model.clone(), &self.sockets).await;
            tokio::select! {
                () = self.run_writer() => {}
                _ = runs.wait_for(|runs| !runs) => {}
            }
            server.stop().await;
        }
    }

    async fn run_replicator(&self, config: &Config) -> turmoil::Result {
        let mut runs = self.runs_replicator.subscribe();
        loop {
            runs.wait_for(|runs| *runs).await?;
            self.history.clocks.record_start();
            self.raft.restart();
            let environment = Environment {
                hints: self.hints.clone(),
                raft: self.raft.clone(),
                random: self.rng.clone(),
                clock: self.clock.clone(),
                sockets: Arc::new(self.sockets.clone()),
            };
            let app = App::start(config.clone(), environment).await?;
            *self.node.lock() = Arc::downgrade(&app.node);
            tokio::select! {
                reason = app.wait_for_fatal_error() => return Err(reason.into()),
                // The process restarts.
                () = app.wait_until_outdated() => {}
                _ = runs.wait_for(|runs| !runs) => {}
                () = self.run_schema_client(&app.node) => {}
                () = self.history.command.serve(&app.node) => {}
            }
            // A killed process closes its connections, but here they are tasks of the same runtime as the database.
            app.kill().await;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}
