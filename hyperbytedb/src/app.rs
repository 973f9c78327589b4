//! Assembles a node from its configuration and runs it.
//!
//! On SIGTERM the node lets the runs of senders end, stops accepting connections and closes idle ones. Running requests get
//! `server.shutdown_grace_secs` to finish, and those that do not are logged. What the listeners have received is written,
//! the memtables are flushed, and the mirror uploads the files. Correctness does not depend on any of this: the process
//! may be killed at any time.

mod first_start;
mod ingest;
mod listeners;
mod node_services;
mod peer_port;
pub mod preflight;
mod recovery;
mod root;
pub mod settings;
mod stack;
mod taking_over;

use std::sync::Arc;
use std::time::Duration;

use ::listeners::{RunningListeners, WriteBackend};
use bootstrap::FirstStartError;
use commands::influxd::RunMode;
use config::{Config, ConfigError};
use daemon::worker::Workers;
use http_server::layers::InFlightRequests;
use http_server::server::{DrainingServer, ServerError};
use mirror::{BucketFiles, ClusterFacts, ClusterProbe, Mirror, MirrorError};
use replication::{Cluster, Duty, MemberState, ReplicationServer, ReplicationServerError};
use scheduler::RunningSenders;
use services::clients::TokenUseSaver;
use services::memory::{MemoryPurger, MemoryWatchdog};
use services::statements::EngineReaper;
use storage::{CatalogId, Engine, Environment, RemoteStore, StartupStep, StorageError};
use storage_settings::mirror_settings;
use subscriber::{DeliveryWorker, Subscriber};
use takeover::{Takeover, TakeoverNotice, VolumeError};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use self::listeners::HttpServers;
use crate::http::{ClickHouseBackends, HttpService};
pub use node_services::NodeServices;
pub use recovery::{Recovery, Restart};
pub use stack::stack;

/// The maximum number of unfinished requests that a shutdown logs.
const MAX_LOGGED_REQUESTS: usize = 20;

/// The longest time that requests get to finish before a restart. New connections wait for that long.
const MAX_RESTART_GRACE: Duration = Duration::from_secs(3);

/// A node, ready to serve requests.
struct App {
    engine: Arc<Engine>,
    http: HttpService,
    clickhouse: ClickHouseBackends,
    in_flight: InFlightRequests,
    /// The time that requests get to finish after a shutdown signal.
    shutdown_grace: Duration,
    flush_on_shutdown: bool,
    /// The background workers.
    workers: Workers,
    senders: Arc<RunningSenders>,
    token_uses: TokenUseSaver,
    mirror: Option<Mirror>,
    /// The UDP, Graphite and collectd listeners.
    listeners: RunningListeners,
    subscriber: Subscriber,
    /// The server for the local replicator, in a cluster.
    replication_server: Option<JoinHandle<()>>,
}

/// An error that prevents a node from starting, or stops it.
#[derive(Debug, thiserror::Error)]
pub enum AppError {
    #[error("{0}")]
    Storage(#[from] StorageError),
    #[error("cannot set up metrics: {0}")]
    Metrics(String),
    #[error("{0}")]
    Server(#[from] ServerError),
    #[error("storage.s3: {0}")]
    Mirror(#[from] MirrorError),
    #[error("subscriptions.ca_path: {0}")]
    Subscriptions(#[from] subscriber::TlsError),
    #[error("{0}")]
    ReplicationServer(#[from] ReplicationServerError),
    #[error("{0}")]
    FirstStart(#[from] FirstStartError),
    #[error("{0}")]
    Takeover(#[from] VolumeError),
    #[error("{0}")]
    Config(#[from] ConfigError),
    #[error(
        "cannot complete the switch from root to the node's user: {0}; add `user:` to the service"
    )]
    Root(nix::Error),
    #[error(
        "a cluster node sets itself up once the cluster has formed: start it without /init-influxdb.sh or `influxd init`"
    )]
    InitializeInCluster,
    #[error("iceberg.location: {0}")]
    IcebergLocation(file_store::StoreError),
    /// `key` names a listener's section, or a key in it.
    #[error("{key}: {reason}")]
    Listener { key: String, reason: String },
    #[error("cannot listen on {address}: {error}")]
    Listen {
        address: String,
        error: std::io::Error,
    },
}

impl AppError {
    /// Returns false if only an operator can make the next start succeed.
    fn may_pass(&self) -> bool {
        match self {
            Self::Storage(error) => error.may_pass(),
            _ => true,
        }
    }
}

/// Takes over InfluxDB's data if that is due, and then runs the node.
///
/// # Errors
/// When the node cannot start; the message contains the cause.
pub async fn run(
    mut config: Config,
    mode: RunMode,
    takeover: Option<Takeover>,
    mut recovery: Recovery,
) -> Result<Option<Restart>, AppError> {
    // A node that has restarted itself had a catalog, and must wait for the disk with it.
    if let Some(takeover) = takeover.filter(|_| !recovery.is_restart()) {
        let main_port = taking_over::run(takeover, &recovery).await?;
        recovery.set_inherited_port(main_port);

        let loaded = recovery.reload_config()?;
        let directories = commands::node_directories::describe_directories(&loaded.config);
        tracing::info!("{}", loaded.summary(&directories));
        config = loaded.config;
    }

    match mode {
        RunMode::Initialize => initialize(&config, &recovery).await.map(|()| None),
        // Only a new program is certain to have closed all that root has opened.
        RunMode::Serve
            if root::precedes_first_start(&config) && !recovery.follows_other_program() =>
        {
            set_up(
                &config,
                config.auth.enabled,
                HttpServers::unbound(&config)?,
                &recovery,
            )
            .await?;
            Ok(Some(Restart::after_first_start()))
        }
        RunMode::Serve => serve(&config, recovery).await,
    }
}

/// Starts a node and serves requests until a shutdown signal arrives, or until the node must restart to recover.
async fn serve(config: &Config, mut recovery: Recovery) -> Result<Option<Restart>, AppError> {
    let notice = takeover::read_notice(config);
    // A node that restarts itself has been serving this copy, and nobody may be there to decide.
    if !recovery.is_restart() {
        notice.check_copy_is_current()?;
    }
    if let Some(warning) = &notice.warning {
        tracing::warn!("{warning}");
    }

    let mut servers = match start_servers(config, &recovery) {
        Ok(servers) => servers,
        Err(error) => return after_failed_start(error, recovery, None).await,
    };
    // From now on, closing the servers must close the port.
    drop(recovery.take_inherited_port());

    root::give_up(config, &recovery).map_err(AppError::Root)?;

    // As in InfluxDB's image, the first start creates users only if authentication is on.
    let with_users = config.auth.enabled;
    match App::open(config, with_users, notice, &mut servers, &recovery).await {
        Ok(app) => Ok(app.run(servers, &recovery).await),
        Err(error) => after_failed_start(error, recovery, Some(servers)).await,
    }
}

/// Runs the first start of a standalone node, if it is new, and stops. Users are created even if authentication is
/// off: the node may be started with other settings, and anybody could then create the first admin.
async fn initialize(config: &Config, recovery: &Recovery) -> Result<(), AppError> {
    if config.cluster.enabled {
        return Err(AppError::InitializeInCluster);
    }

    set_up(config, true, start_servers(config, recovery)?, recovery).await?;
    tracing::info!("the node is set up");
    Ok(())
}

/// Opens the node, which runs its first start, and closes it again.
async fn set_up(
    config: &Config,
    with_users: bool,
    mut servers: HttpServers,
    recovery: &Recovery,
) -> Result<(), AppError> {
    root::create_directories(config);

    let app = App::open(
        config,
        with_users,
        TakeoverNotice::default(),
        &mut servers,
        recovery,
    )
    .await?;
    app.stop(servers.close().await, StopReason::Shutdown).await;

    root::hand_over_files(config);
    Ok(())
}

fn start_servers(config: &Config, recovery: &Recovery) -> Result<HttpServers, AppError> {
    preflight::check_iceberg_location(config)?;
    if config.metrics.enabled {
        // The servers count their connections from the first one on.
        services::monitor::metrics::install().map_err(AppError::Metrics)?;
    }
    HttpServers::start(config, recovery.inherited_port())
}

/// A node that has restarted itself tries again, since nobody may be watching it. Any other reports the error.
async fn after_failed_start(
    error: AppError,
    mut recovery: Recovery,
    servers: Option<HttpServers>,
) -> Result<Option<Restart>, AppError> {
    if !recovery.is_restart() || !error.may_pass() {
        return Err(error);
    }
    tracing::error!(%error, "the node cannot start after its restart, and will try again");

    // A port that nobody serves would let clients hang.
    drop(recovery.take_inherited_port());
    if let Some(servers) = &servers {
        servers.progress.set(StartupStep::Failed);
    }

    let restart = tokio::select! {
        () = daemon::shutdown::wait_for_signal() => return Ok(None),
        restart = recovery.wait_after_failed_start() => restart,
    };

    let mut main_port = None;
    if let Some(mut servers) = servers {
        main_port = servers.keep_main_port();
        let refused = finish_requests(servers.close().await);
        let _timed_out = tokio::time::timeout(MAX_RESTART_GRACE, refused).await;
    }
    Ok(Some(restart.with_main_port(main_port)))
}

async fn finish_requests(draining: Vec<DrainingServer>) {
    for server in draining {
        server.finished().await;
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum StopReason {
    Shutdown,
    Restart,
}

impl App {
    async fn open(
        config: &Config,
        with_users: bool,
        takeover: TakeoverNotice,
        servers: &mut HttpServers,
        recovery: &Recovery,
    ) -> Result<Self, AppError> {
        recovery.check_data(config)?;

        let remote = match mirror_settings(config) {
            Some(settings) => Some(BucketFiles::open(&settings).await? as Arc<dyn RemoteStore>),
            None => None,
        };
        let environment = Environment {
            remote,
            progress: servers.progress.clone(),
            ..Environment::default()
        };
        // This blocks the main thread, while the runtime's threads answer for the servers.
        let services = NodeServices::open(config, environment)?;
        if let Some(cluster) = &services.components.cluster
            && config.has_peer_port
        {
            peer_port::warn_of_loopback(cluster.clone());
        }

        let NodeServices {
            components,
            write,
            query,
            reads,
            engines,
            ..
        } = &services;
        let engine = &components.engine;
        let statistics = &components.statistics;

        let in_flight = InFlightRequests::default();
        let mut workers = Workers::default();
        let mirror = start_mirror(config, &services, &mut workers, recovery).await?;
        let mirror_status = mirror.as_ref().map(Mirror::status).unwrap_or_default();

        let routes = services.routes(config, &mut workers, mirror_status, takeover)?;
        let gate = services.gate(config);
        let http = HttpService::new(stack(config, in_flight.clone(), gate, routes));

        // Before anything writes, so that every point is delivered.
        if let Some(settings) = settings::subscriptions(config) {
            workers.start(DeliveryWorker::new(
                components.subscriber.clone(),
                settings,
            )?);
        }
        let senders = start_scheduler(config, &services, &mut workers);
        workers.start(streams::StreamWorker::new(services.streams.clone()));
        if let Some(pool) = engines.clone() {
            let storage = engine.clone();
            workers.start(EngineReaper { pool, storage });
        }
        workers.start(services.token_use_saver());
        workers.start(MemoryPurger::default());
        workers.start(MemoryWatchdog::new(query.clone(), config.memory().bytes));

        let mut replication_server = None;
        if let Some(cluster) = &components.cluster {
            replication_server = Some(tokio::spawn(
                ReplicationServer::bind(cluster.clone()).await?.run(),
            ));
        }

        // Clients must not reach a node that is not set up yet, so the other listeners open after this.
        first_start::run(config, &services, &http, servers, with_users).await?;
        let listeners = if servers.are_bound() {
            ingest::bind_listeners(config, engine, statistics)?
        } else {
            Vec::new()
        };
        let backend = WriteBackend {
            engine: engine.clone(),
            schema_changer: components.schema_changer(),
            write: write.clone(),
        };

        Ok(Self {
            engine: engine.clone(),
            http,
            clickhouse: ClickHouseBackends {
                reads: reads.clone(),
                cluster: components.cluster.clone(),
                statistics: statistics.clone(),
                max_decompressed_body_bytes: config.server.decompressed_body_limit(),
            },
            in_flight,
            shutdown_grace: Duration::from_secs(config.server.shutdown_grace_secs),
            flush_on_shutdown: config.server.flush_on_shutdown,
            workers,
            senders,
            token_uses: services.token_use_saver(),
            mirror,
            listeners: RunningListeners::start(listeners, &backend),
            subscriber: components.subscriber.clone(),
            replication_server,
        })
    }

    /// Serves requests until a shutdown signal arrives or a restart is due, and then stops.
    async fn run(self, mut servers: HttpServers, recovery: &Recovery) -> Option<Restart> {
        // Whoever learns that the node is up may stop it at once.
        let signal = daemon::shutdown::wait_for_signal();
        servers.open(self.http.clone(), self.clickhouse.clone());
        servers.log_addresses();
        daemon::supervisor::notify_ready();

        let restart = tokio::select! {
            biased;
            () = signal => None,
            restart = recovery.wait_for_need(&self.engine) => Some(restart),
        };
        let Some(restart) = restart else {
            self.senders.finish().await;
            self.stop(servers.close().await, StopReason::Shutdown).await;
            return None;
        };

        tracing::warn!(
            "the disks take writes again: restarting to recover the WAL and the catalog"
        );
        let main_port = servers.keep_main_port();
        self.stop(servers.close().await, StopReason::Restart).await;
        Some(restart.with_main_port(main_port))
    }

    /// Finishes the running requests. A shutdown then flushes.
    async fn stop(self, draining: Vec<DrainingServer>, reason: StopReason) {
        self.workers.stop().await;

        tracing::info!("stopping: finishing requests");
        let grace = match reason {
            StopReason::Shutdown => self.shutdown_grace,
            StopReason::Restart => self.shutdown_grace.min(MAX_RESTART_GRACE),
        };
        let deadline = Instant::now() + grace;
        let requests = tokio::time::timeout_at(deadline, finish_requests(draining));
        let (requests, ()) = tokio::join!(requests, self.listeners.stop(deadline));
        if requests.is_err() {
            log_unfinished_requests(&self.in_flight, grace);
        }
        self.subscriber.shut_down(deadline.into_std()).await;

        // Stop the replication server only now, so that the replicator could still fetch the last writes.
        if let Some(server) = &self.replication_server {
            server.abort();
        }
        if reason == StopReason::Restart {
            if self.engine.has_detached_store() {
                leave_stores_open(self.engine);
            }
            return;
        }

        // After a failure, a disk may have been replaced. Memory then has the only copy of the latest points.
        self.engine.fail_wal_if_detached();
        self.token_uses.finish().await;
        if self.flush_on_shutdown || self.engine.store_failure().is_some() {
            flush_before_exit(self.engine.clone()).await;
        }
        if let Some(mirror) = self.mirror {
            if !self.flush_on_shutdown {
                tracing::warn!(
                    "server.flush_on_shutdown is off, so the latest points are not in the bucket"
                );
            }
            mirror.finish().await;
        }

        if self.engine.store_failure().is_some() || self.engine.has_detached_store() {
            leave_stores_open(self.engine);
        }
    }
}

/// Closing RocksDB would delete the files on a new disk, or write a MANIFEST there that lists those of the old one.
fn leave_stores_open(engine: Arc<Engine>) {
    std::mem::forget(engine);
}

async fn flush_before_exit(engine: Arc<Engine>) {
    tracing::info!("stopping: flushing memory to files");
    let result = tokio::task::spawn_blocking(move || engine.flush_before_stop()).await;
    if let Ok(Err(error)) = result {
        tracing::warn!(%error, "flush failed; the latest points may be only in the WAL");
    }
}

/// Logs the requests that did not finish within the grace period.
fn log_unfinished_requests(in_flight: &InFlightRequests, grace: Duration) {
    let unfinished = in_flight.list();
    tracing::warn!(
        requests = unfinished.len(),
        "requests still running after {grace:?} (server.shutdown_grace_secs); abandoning them"
    );
    for request in unfinished.iter().take(MAX_LOGGED_REQUESTS) {
        tracing::warn!(
            id = request.id,
            method = request.method,
            path = request.path,
            seconds = request.age.as_secs_f64(),
            "request abandoned"
        );
    }
}

/// Starts the workers of continuous queries, their backfills and tasks, if they are enabled.
fn start_scheduler(
    config: &Config,
    services: &NodeServices,
    workers: &mut Workers,
) -> Arc<RunningSenders> {
    let senders = Arc::<RunningSenders>::default();
    let Some(settings) = settings::scheduler(config) else {
        return senders;
    };
    let components = &services.components;
    let context = scheduler::JobContext {
        engine: components.engine.clone(),
        cluster: components.cluster.clone(),
        changes: components.schema_changer(),
        reads: services.reads.clone(),
        authenticator: services.authenticator.clone(),
        statistics: components.statistics.clone(),
        settings,
        notifications: Arc::new(settings::notifications(config)),
        senders: senders.clone(),
        notices: scheduler::NoticeQuota::default(),
        late_points: Arc::default(),
        write_inboxes: Arc::default(),
        ledger_lock: Arc::default(),
    };
    scheduler::start(context, &components.continuous_queries, workers);
    senders
}

/// Starts the mirror, if a bucket is configured.
async fn start_mirror(
    config: &Config,
    services: &NodeServices,
    workers: &mut Workers,
    recovery: &Recovery,
) -> Result<Option<Mirror>, AppError> {
    let Some(mut settings) = mirror_settings(config) else {
        return Ok(None);
    };
    // A node that was serving must not stop over a bucket that it had lost by then.
    settings.must_be_usable = !recovery.is_restart();

    let components = &services.components;
    let cluster = components.cluster.clone();
    let probe = cluster.map(|cluster| Box::new(move || cluster_facts(&cluster)) as ClusterProbe);
    let mirror = Mirror::start(components.engine.clone(), &settings, probe, workers).await?;
    Ok(Some(mirror))
}

fn cluster_facts(cluster: &Cluster) -> ClusterFacts {
    let state = cluster.member_state();
    let mut facts = ClusterFacts {
        is_syncing: state == MemberState::Syncing,
        ..ClusterFacts::default()
    };
    if state.allows(Duty::ReadPoints) {
        facts.complete_until_ns = cluster.replicated_until_ns();
    }

    let progress = cluster.progress.borrow();
    let runs = progress.peers.iter().map(|peer| peer.syncing_round);
    facts.peer_runs = runs.filter(|run| *run != 0).collect();
    facts.peer_ids = progress
        .peers
        .iter()
        .filter(|peer| peer.alive && peer.db_id != 0)
        .map(|peer| CatalogId(peer.db_id).to_string())
        .collect();
    facts
}
