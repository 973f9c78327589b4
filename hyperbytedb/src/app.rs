//! Assembles a node from its configuration and runs it.
//!
//! On SIGTERM the node stops accepting connections and closes idle ones. Running requests get
//! `server.shutdown_grace_secs` to finish, and those that do not are logged. Datagrams that have arrived are written,
//! and the memtables are flushed. Correctness does not depend on any of this: the process may be killed at any time.

mod listeners;
mod node_services;
pub mod settings;
mod stack;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use config::Config;
use continuous_queries::{BackfillWorker, ContinuousQueryWorker};
use daemon::worker::Workers;
use http_server::layers::{AuthorizeLayer, InFlightRequests};
use http_server::server::ServerError;
use mirror::{BucketFiles, MirrorError, MirrorStatus, MirrorWorker};
use replication::{ReplicationServer, ReplicationServerError, SchemaChanger};
use services::bootstrap::{FirstStart, FirstStartError};
use services::memory::MemoryPurger;
use services::monitor::Statistics;
use services::subscriber::{self, DeliveryWorker};
use services::udp;
use services::write::WriteService;
use storage::{Engine, RemoteStore, StorageError};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tower::Layer;

use crate::http::{ClickHouseBackends, HttpService};
use listeners::HttpServers;
pub use node_services::NodeServices;
pub use stack::stack;

/// The maximum number of unfinished requests that a shutdown logs.
const MAX_LOGGED_REQUESTS: usize = 20;

/// A node, ready to serve requests.
pub struct App {
    servers: HttpServers,
    engine: Arc<Engine>,
    http: HttpService,
    clickhouse: ClickHouseBackends,
    in_flight: InFlightRequests,
    /// The time that requests get to finish after a shutdown signal.
    shutdown_grace: Duration,
    flush_on_shutdown: bool,
    /// The background workers.
    workers: Workers,
    /// The UDP listener, and the channel that stops it.
    udp: Option<(JoinHandle<()>, oneshot::Sender<()>)>,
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
    /// The directory belongs to InfluxDB; using it would mix the files of both servers.
    #[error(
        "{} is an InfluxDB directory: start this server with empty directories, then copy the schema and \
         the points with `hyperbytedb migrate run --from DIRECTORY`, where DIRECTORY holds InfluxDB's meta, data and wal",
        .0.display()
    )]
    InfluxDbDirectory(PathBuf),
    #[error("cannot listen on {address}: {error}")]
    Listen {
        address: String,
        error: std::io::Error,
    },
}

impl App {
    /// Opens the storage engine and binds the port.
    ///
    /// # Errors
    /// When one of them cannot be used; the message contains the cause.
    pub async fn start(config: Config) -> Result<Self, AppError> {
        let servers = HttpServers::bind(&config)?;
        let remote = match config.mirror() {
            Some(settings) => Some(BucketFiles::open(&settings).await? as Arc<dyn RemoteStore>),
            None => None,
        };
        let services = NodeServices::open(&config, remote)?;
        let NodeServices {
            components,
            authenticator,
            write,
            query,
            sql,
        } = &services;
        let (engine, statistics) = (&components.engine, &components.statistics);
        let schema_changer = components.schema_changer();
        let udp = start_udp(&config, engine, schema_changer, write, statistics).await?;
        let in_flight = InFlightRequests::default();
        let mut workers = Workers::default();
        let mirror = start_mirror(&config, engine, &mut workers).await?;
        let routes = services.routes(&config, &mut workers, mirror)?;
        let gate = services.gate(&config);
        let http = HttpService::new(stack(&config, in_flight.clone(), gate, routes));
        if engine.is_new()? {
            let cluster = components.cluster.clone();
            let first_start = FirstStart::from_environment(config.auth.enabled, cluster.is_some())?;
            let services = (query.clone(), authenticator.clone());
            first_start.run(engine, services, cluster).await?;
        }
        if let Some(settings) = settings::continuous_queries(&config) {
            workers.start(BackfillWorker::new(
                engine.clone(),
                (components.schema_changer(), components.cluster.clone()),
                (query.clone(), authenticator.clone()),
                settings,
                components.continuous_queries.clone(),
            ));
            workers.start(ContinuousQueryWorker::new(
                engine.clone(),
                components.cluster.clone(),
                (query.clone(), authenticator.clone()),
                statistics.clone(),
                settings,
                components.continuous_queries.clone(),
            ));
        }
        if let Some(settings) = settings::subscriptions(&config) {
            workers.start(DeliveryWorker::new(
                components.subscriber.clone(),
                settings,
            )?);
        }
        if let Some(reaper) = sql.reaper() {
            workers.start(reaper);
        }
        workers.start(MemoryPurger);
        let mut replication_server = None;
        if let Some(cluster) = &components.cluster {
            replication_server = Some(tokio::spawn(
                ReplicationServer::bind(cluster.clone()).await?.run(),
            ));
        }
        Ok(Self {
            servers,
            engine: engine.clone(),
            http,
            clickhouse: ClickHouseBackends {
                sql: AuthorizeLayer.layer(sql.clone()),
                statistics: statistics.clone(),
                max_decompressed_body_bytes: config.server.decompressed_body_limit(),
            },
            in_flight,
            shutdown_grace: Duration::from_secs(config.server.shutdown_grace_secs),
            flush_on_shutdown: config.server.flush_on_shutdown,
            workers,
            udp,
            replication_server,
        })
    }

    /// Serves requests until a shutdown signal arrives, then finishes the running requests and flushes.
    pub async fn run(self) {
        self.servers.log_addresses();
        daemon::supervisor::notify_ready();
        let stop = daemon::shutdown::wait_for_signal();
        let draining = self.servers.run(self.http, self.clickhouse, stop).await;
        self.workers.stop().await;
        tracing::info!("stopping: finishing requests");
        let udp = async {
            if let Some((udp, stop)) = self.udp {
                // The listener may have ended by itself.
                let _result = stop.send(());
                let _result = udp.await;
            }
        };
        let http = async {
            for server in draining {
                server.finished().await;
            }
        };
        let finished = async { tokio::join!(http, udp) };
        if tokio::time::timeout(self.shutdown_grace, finished)
            .await
            .is_err()
        {
            log_unfinished_requests(&self.in_flight, self.shutdown_grace);
        }
        // Stop the replication server only now, so that the replicator could still fetch the last writes.
        if let Some(server) = &self.replication_server {
            server.abort();
        }
        if !self.flush_on_shutdown {
            return;
        }
        tracing::info!("stopping: flushing memory to files");
        let engine = self.engine;
        let result = tokio::task::spawn_blocking(move || engine.flush()).await;
        if let Ok(Err(error)) = result {
            tracing::warn!(%error, "flush failed; the WAL still has all points");
        }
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

/// Starts the mirror, if a bucket is configured.
async fn start_mirror(
    config: &Config,
    engine: &Arc<Engine>,
    workers: &mut Workers,
) -> Result<MirrorStatus, AppError> {
    let Some(settings) = config.mirror() else {
        return Ok(MirrorStatus::default());
    };
    let (mirror, status) = MirrorWorker::open(engine.clone(), &settings).await?;
    workers.start(mirror);
    Ok(status)
}

/// Starts the UDP listener, if it is configured.
async fn start_udp(
    config: &Config,
    engine: &Arc<Engine>,
    schema_changer: SchemaChanger,
    write_service: &WriteService,
    statistics: &Arc<Statistics>,
) -> Result<Option<(JoinHandle<()>, oneshot::Sender<()>)>, AppError> {
    let Some(settings) = settings::udp(config) else {
        return Ok(None);
    };
    let address = format!("udp://{}", settings.address);
    let listener = udp::UdpListener::bind(settings, statistics.clone())
        .await
        .map_err(|error| AppError::Listen { address, error })?;
    let (stop, stop_signal) = oneshot::channel();
    let task = tokio::spawn(listener.run(
        engine.clone(),
        schema_changer,
        write_service.clone(),
        stop_signal,
    ));
    Ok(Some((task, stop)))
}
