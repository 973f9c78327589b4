//! Assembles a running replicator from its configuration.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use proto::config::{REPLICATOR_SOCKET, UrlScheme, parse_peers};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::boxed::BoxFuture;
use crate::clock::NodeClock;
use crate::cluster::{formation, members};
use crate::config::Config;
use crate::database::LocalDatabase;
use crate::hints::HintStore;
use crate::node::job::Job;
use crate::node::replicated_version::ReplicatedVersion;
use crate::node::sessions::SessionStats;
use crate::node::{DatabaseStatus, Node, ProcessAlarms, RaftState, ReplicationState};
use crate::peer::directory::PeerDirectory;
use crate::peer::tls::{self, SharedTls};
use crate::raft::disk::RaftDisk;
use crate::raft::log_store::LogStore;
use crate::random::Random;
use crate::sockets::{Listener, Sockets, SocketsFrom, TcpSockets};
use crate::{anti_entropy, cluster, database_monitor, heartbeat, lifecycle, outbound, server};

/// The disks, clocks, sockets and random numbers of a replicator. Simulations replace them.
pub struct Environment {
    pub hints: Arc<dyn HintStore>,
    pub raft: Arc<dyn RaftDisk>,
    pub random: Arc<dyn Random>,
    pub clock: Arc<dyn NodeClock>,
    pub sockets: Arc<dyn Sockets>,
}

/// The reason why a replicator did not start.
#[derive(Debug, thiserror::Error)]
pub enum AppError {
    #[error(transparent)]
    Tls(#[from] certificates::TlsError),
    #[error("cannot listen on {address} ({key}): {error}")]
    Listen {
        key: &'static str,
        address: String,
        error: std::io::Error,
    },
    #[error("{0}")]
    Disk(String),
    #[error(transparent)]
    Rebuild(#[from] formation::rebuild::RebuildError),
}

/// A running replicator. Dropping it stops it.
pub struct App {
    pub node: Arc<Node>,
    tasks: JoinSet<()>,
    socket: Option<PathBuf>,
}

impl Environment {
    /// Opens the directories that the configuration names.
    ///
    /// # Errors
    /// When a directory cannot be used, or is in use by another replicator.
    pub fn open(config: &Config) -> Result<Self, AppError> {
        let hints = crate::hints::RocksHintStore::open(Path::new(&config.cluster.hints_dir()))
            .map_err(|error| AppError::Disk(error.to_string()))?;
        let directory = PathBuf::from(config.cluster.raft_dir());
        let raft = crate::raft::disk::RocksDisk::open(&directory);
        let raft = raft.map_err(|error| {
            AppError::Disk(format!(
                "cannot open the Raft log in {}: {error}",
                directory.display()
            ))
        })?;
        let is_known_by_address =
            config.cluster.secret.is_empty() && !config.security_settings().has_client_ca;
        let sockets: Arc<dyn Sockets> = if is_known_by_address {
            Arc::new(SocketsFrom(config.cluster.replicator_address()))
        } else {
            Arc::new(TcpSockets)
        };

        Ok(Self {
            hints: Arc::new(hints),
            raft: Arc::new(raft),
            random: Arc::new(crate::random::SystemRandom::default()),
            clock: Arc::new(crate::clock::SystemClock),
            sockets,
        })
    }
}

impl App {
    /// Binds the listening addresses and starts all tasks.
    ///
    /// # Errors
    /// When an address or a file cannot be used.
    pub fn start(config: Config, environment: Environment) -> BoxFuture<Result<Self, AppError>> {
        Box::pin(Self::start_tasks(config, environment))
    }

    async fn start_tasks(config: Config, environment: Environment) -> Result<Self, AppError> {
        let tls = tls::load(&config)?;
        let address = config.cluster.replicator_address();
        let sockets = environment.sockets;
        let listener = listen(sockets.as_ref(), "cluster.replicator_addr", &address).await?;
        let (local_listener, socket) = listen_local(sockets.as_ref(), &config).await?;
        let node = build_node(config, sockets, tls, environment.random, environment.clock);
        let mut tasks = JoinSet::new();
        tasks.spawn(server::serve_peers(node.clone(), listener));
        tasks.spawn(server::serve_database(
            node.clone(),
            local_listener,
            socket.is_none(),
        ));
        tasks.spawn(database_monitor::watch(node.clone()));
        tasks.spawn(heartbeat::run(node.clone()));
        tasks.spawn(members::task::run(node.clone()));
        tasks.spawn(lifecycle::task::run(node.clone()));
        tasks.spawn(anti_entropy::task::run(node.clone()));
        tasks.spawn(run_raft(node.clone(), environment.raft));
        tasks.spawn(outbound::wals::run(node.clone(), environment.hints));
        tracing::info!("listening on {address}");
        Ok(Self {
            node,
            tasks,
            socket,
        })
    }

    /// Waits for an error from which the process cannot recover, and returns it.
    pub async fn wait_for_fatal_error(&self) -> String {
        let mut fatal = self.node.alarms.fatal.subscribe();
        loop {
            if let Some(reason) = fatal.borrow_and_update().clone() {
                return reason;
            }
            if fatal.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Waits until this node's database is no longer the one seen at startup, for instance because its disk was
    /// replaced. The replicator must then restart, or Raft would apply changes that build on ones the database lacks.
    /// A failure of Raft calls for a restart too.
    pub async fn wait_until_outdated(&self) {
        let mut outdated = self.node.alarms.is_outdated.subscribe();
        if outdated.wait_for(|is_outdated| *is_outdated).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Hands over leadership and stops.
    pub fn stop(self) -> BoxFuture<()> {
        Box::pin(self.shut_down())
    }

    async fn shut_down(mut self) {
        self.node.is_stopping.store(true, Ordering::Relaxed);
        if self.node.raft.view.borrow().is_leader {
            let handover = members::handover::hand_over(&self.node);
            if tokio::time::timeout(Duration::from_secs(3), handover)
                .await
                .is_err()
            {
                tracing::warn!("no other node took over leadership in time");
            }
        }
        cluster::stop(&self.node).await;
        self.tasks.shutdown().await;
        self.release();
    }
}

impl App {
    /// Stops at once, without handing over leadership.
    pub fn kill(mut self) -> BoxFuture<()> {
        Box::pin(async move {
            self.tasks.shutdown().await;
            cluster::stop(&self.node).await;
            self.release();
        })
    }

    /// Closes the on-disk stores. The parts of a node form reference cycles, so dropping the node is not enough.
    fn release(&self) {
        *self.node.replication.queue.write() = None;
    }
}

impl Drop for App {
    fn drop(&mut self) {
        self.tasks.abort_all();
        self.release();
        if let Some(socket) = &self.socket
            && let Err(error) = std::fs::remove_file(socket)
        {
            tracing::debug!(%error, "cannot remove the socket file");
        }
    }
}

/// Bootstraps a new cluster with the schema of this node's database, see [`formation::rebuild`].
///
/// # Errors
/// When the other nodes speak against it, the database does not respond, or a directory cannot be written.
pub fn force_new_cluster(
    config: Config,
    environment: Environment,
) -> BoxFuture<Result<(), AppError>> {
    Box::pin(bootstrap_standalone(config, environment))
}

async fn bootstrap_standalone(config: Config, environment: Environment) -> Result<(), AppError> {
    let tls = tls::load(&config)?;
    let directory = PathBuf::from(config.cluster.raft_dir());
    let node = build_node(
        config,
        environment.sockets,
        tls,
        environment.random,
        environment.clock,
    );
    let raft_log = LogStore::new(environment.raft, node.alarms.fatal.clone());
    formation::rebuild::run(&node, &directory, &raft_log).await?;
    tracing::warn!(
        "node {} is now the only member of a new cluster: start its replicator. Its old members can only join with \
         empty directories, which loses the writes that only they have (\"Form a new cluster from one node\" in \
         docs/cluster/new-cluster.md)",
        node.config.cluster.node_id
    );
    if node.config.storage.backend == "s3" {
        tracing::warn!(
            "the S3 mirrors of the old members belong to the old cluster, and may have newer points. Before you start an \
             emptied member, give it another storage.s3.prefix, or move its folder PREFIX/node-ID/ away in the bucket. \
             This node must keep its prefix and its folder, or it cannot read the files that it has only in S3"
        );
    }
    Ok(())
}

async fn listen(
    sockets: &dyn Sockets,
    key: &'static str,
    address: &str,
) -> Result<Box<dyn Listener>, AppError> {
    sockets
        .listen(address)
        .await
        .map_err(|error| AppError::Listen {
            key,
            address: address.to_string(),
            error,
        })
}

async fn listen_local(
    sockets: &dyn Sockets,
    config: &Config,
) -> Result<(Box<dyn Listener>, Option<PathBuf>), AppError> {
    let address = &config.cluster.replicator_grpc_addr;
    if !address.is_empty() {
        let listener = listen(sockets, "cluster.replicator_grpc_addr", address).await?;
        return Ok((listener, None));
    }
    let path = PathBuf::from(config.cluster.socket_path(REPLICATOR_SOCKET));
    let listener = server::bind_unix(&path).map_err(|error| AppError::Listen {
        key: "cluster.socket_dir",
        address: path.display().to_string(),
        error,
    })?;
    Ok((Box::new(listener), Some(path)))
}

fn build_node(
    config: Config,
    sockets: Arc<dyn Sockets>,
    tls: SharedTls,
    random: Arc<dyn Random>,
    clock: Arc<dyn NodeClock>,
) -> Arc<Node> {
    let scheme = if config.server.tls_enabled {
        UrlScheme::Https
    } else {
        UrlScheme::Http
    };
    let peers = parse_peers(&config.cluster.peers, config.server.tls_enabled);
    let directory = PeerDirectory::new(
        &config.cluster.cluster_addr,
        peers.unwrap_or_default(),
        sockets.clone(),
        tls,
        scheme,
        &config.cluster.secret,
        clock.clone(),
    );
    Arc::new(Node {
        seeds: Node::configured_seeds(&config),
        database: LocalDatabase::new(&config.cluster, &sockets),
        directory: Arc::new(directory),
        random,
        started_ns: clock.monotonic_ns(),
        clock,
        database_status: DatabaseStatus::default(),
        raft: RaftState::default(),
        replication: ReplicationState::default(),
        alarms: ProcessAlarms::default(),
        sessions: SessionStats::default(),
        replicated_version: ReplicatedVersion::default(),
        last_runs: watch::Sender::default(),
        is_draining: AtomicBool::new(false),
        is_stopping: AtomicBool::new(false),
        replicated_everywhere: AtomicU64::new(0),
        formation_problems: parking_lot::Mutex::default(),
        lost_majority: parking_lot::Mutex::default(),
        half_alive: parking_lot::Mutex::default(),
        half_alive_warnings: parking_lot::Mutex::default(),
        loopback_warning: OnceLock::new(),
        leave: Job::default(),
        config,
    })
}

async fn run_raft(node: Arc<Node>, disk: Arc<dyn RaftDisk>) {
    let directory = PathBuf::from(node.config.cluster.raft_dir());
    let raft_log = LogStore::new(disk, node.alarms.fatal.clone());
    if let Err(error) = formation::task::run(node.clone(), directory, raft_log).await {
        node.alarms.fatal.send_replace(Some(error.to_string()));
    }
}
