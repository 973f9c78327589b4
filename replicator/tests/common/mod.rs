//! A cluster in one process: replicators with real sockets and disks, and models of databases.

#![allow(dead_code)]

pub mod clock;
pub mod database;
pub mod latency;
pub mod losses;
pub mod points;
mod schema;
mod server;
mod service;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use process_tests::tools::free_address;
use process_tests::wait;
use proto::config::{Cluster, HintedHandoff};
use replicator::app::{App, Environment};
use replicator::config::Config;
use replicator::sockets::{Sockets, TcpSockets};

pub use database::DatabaseModel;
pub use server::ModelServer;

/// A node: a database and its replicator. Either of them may be down.
pub struct TestNode {
    pub config: Config,
    pub model: DatabaseModel,
    pub database: Option<ModelServer>,
    pub replicator: Option<App>,
    /// The network of the replicator.
    pub sockets: Arc<dyn Sockets>,
}

impl TestNode {
    pub async fn start_database(&mut self) {
        self.database =
            Some(ModelServer::start(&self.config, self.model.clone(), &TcpSockets).await);
    }

    pub async fn stop_database(&mut self) {
        if let Some(database) = self.database.take() {
            database.stop().await;
        }
    }

    pub async fn start_replicator(&mut self) {
        let mut environment = Environment::open(&self.config);
        let started_at = Instant::now();
        // The previous replicator may not have released its disk yet.
        while environment.is_err() && started_at.elapsed() < Duration::from_secs(10) {
            tokio::time::sleep(Duration::from_millis(20)).await;
            environment = Environment::open(&self.config);
        }
        let mut environment = environment.unwrap();
        environment.sockets = self.sockets.clone();
        let app = App::start(self.config.clone(), environment).await;
        self.replicator = Some(app.unwrap());
    }

    /// Kills the replicator. It neither hands over leadership nor finishes its work.
    pub async fn kill_replicator(&mut self) {
        if let Some(app) = self.replicator.take() {
            app.kill().await;
        }
    }

    pub fn app(&self) -> &App {
        self.replicator.as_ref().unwrap()
    }

    pub fn is_leader(&self) -> bool {
        let app = self.replicator.as_ref();
        app.is_some_and(|app| app.node.raft.view.borrow().is_leader)
    }
}

/// A set of nodes in a temporary directory.
pub struct TestCluster {
    pub nodes: Vec<TestNode>,
    directory: tempfile::TempDir,
}

impl TestCluster {
    /// Creates nodes that know each other, but starts none of them.
    pub fn new(count: usize) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let addresses: Vec<_> = (0..count).map(|_| free_address()).collect();
        let node = |index: usize| {
            let others = addresses.iter().filter(|other| **other != addresses[index]);
            let home = directory.path().join(format!("n{}", index + 1));
            let path_in_home = |name: &str| home.join(name).display().to_string();
            let cluster = Cluster {
                enabled: true,
                node_id: index as u32 + 1,
                cluster_addr: addresses[index].clone(),
                peers: others.cloned().collect::<Vec<_>>().join(", "),
                replicator_addr: free_address(),
                socket_dir: path_in_home("run"),
                replicator_dir: path_in_home("replicator"),
                raft_heartbeat_interval_ms: 100,
                raft_election_timeout_ms: 400,
                heartbeat_interval_secs: 1,
                secret: "s3cret".into(),
                ..Cluster::default()
            };
            let config = Config {
                cluster,
                hinted_handoff: HintedHandoff::default(),
                ..Config::default()
            };
            TestNode {
                model: DatabaseModel::new(index as u32 + 1),
                config,
                database: None,
                replicator: None,
                sockets: Arc::new(TcpSockets),
            }
        };
        let nodes = (0..count).map(node).collect();
        Self { nodes, directory }
    }

    /// Creates nodes and starts their databases and replicators.
    pub async fn start(count: usize) -> Self {
        let mut cluster = Self::new(count);
        for node in &mut cluster.nodes {
            node.start_database().await;
            node.start_replicator().await;
        }
        cluster
    }

    pub fn home(&self, index: usize) -> PathBuf {
        self.directory.path().join(format!("n{}", index + 1))
    }

    /// Deletes the disk of a killed replicator.
    pub async fn lose_replicator_disk(&self, index: usize) {
        let directory = self.home(index).join("replicator");
        // The killed replicator may still be shutting down.
        wait::until_true("the disk is gone", || {
            std::fs::remove_dir_all(&directory).is_ok()
        });
    }

    /// Waits until there is a leader and all running nodes know the cluster id. Returns the leader's index.
    pub fn wait_for_leader(&self) -> usize {
        let running = || self.nodes.iter().filter(|node| node.replicator.is_some());
        wait::until_true("a leader, and the cluster's id everywhere", || {
            running().any(TestNode::is_leader)
                && running().all(|node| !node.app().node.cluster_id().is_empty())
        });
        self.nodes.iter().position(TestNode::is_leader).unwrap()
    }

    /// The entries of node `from`'s WAL that node `to` has stored.
    pub fn stored_positions(&self, from: usize, to: usize) -> Vec<u64> {
        let wal_id = self.nodes[from].model.wal_id();
        self.nodes[to].model.stored_positions(wal_id)
    }
}
