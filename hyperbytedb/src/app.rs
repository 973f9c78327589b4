//! Assembles a node from its configuration and runs it.
//!
//! This is the only place that wires the parts together; `stack` gives the order of the layers, with the reasons. A
//! request that can be refused by its headers alone is refused before its body is read, and the routes check again
//! whatever may have changed since. Health probes bypass all limits (`http::request_class`).
//!
//! On SIGTERM the node stops accepting connections and closes idle ones. Running requests get
//! `server.shutdown_grace_secs` to finish, and those that do not are logged. Datagrams that have arrived are written,
//! and the memtables are flushed. Correctness does not depend on any of this: the process may be killed at any time.

pub mod settings;

use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use auth::Authenticator;
use bytes::Bytes;
use chdb::{ChdbError, Pool};
use config::Config;
use continuous_queries::{BackfillWorker, ContinuousQueryList, ContinuousQueryWorker};
use daemon::worker::Workers;
use http_server::layers::{
    AuthenticateLayer, AuthorizeLayer, CheckOriginLayer, DrainLayer, IdentifyLayer, InFlightLayer,
    InFlightRequests, LoopGuardLayer, MetricsLayer, PeerCertificate, RateLimitLayer, ReceiveLayer,
    ShedLayer, TimeoutLayer, TraceLayer,
};
use http_server::server::{
    Listeners, Server, ServerError, UnixSocket, listen, raise_open_file_limit,
};
use hyper::body::Body;
use hyper::http::Extensions;
use hyper::{HeaderMap, Request, Response, StatusCode, Version};
use mirror::{BucketFiles, MirrorError, MirrorStatus, MirrorWorker};
use parking_lot::Mutex;
use query::read::{ClickHouseReader, DirectReader, DispatchingReader, ExecutorChoice};
use query::schema::EngineSchema;
use replication::{Cluster, ReplicationServer, ReplicationServerError, SchemaChanger};
use services::bootstrap::{FirstStart, FirstStartError};
use services::memory::MemoryPurger;
use services::migration::MigrationService;
use services::monitor::metrics::{self, MetricSources, MetricsUpkeep, ScrapeHandler};
use services::monitor::{Diagnostics, Statistics};
use services::statement_summary::StatementRecorder;
use services::statements::{QueryLimits, QueryService, QueryServiceParts};
use services::subscriber::{self, DeliveryWorker, Subscriber};
use services::udp;
use services::write::WriteService;
use storage::{Engine, Environment, RemoteStore, SchemaChange, StorageError};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tower::{BoxError, Layer, Service, ServiceBuilder};
use tower_http::CompressionLevel;
use tower_http::compression::CompressionLayer;
use tower_http::compression::predicate::{Predicate, SizeAbove};

use crate::http::{
    ActiveBackups, COMPRESSION_LEVEL, CompactionQueue, Dispatcher, HandleErrorLayer, HttpError,
    HttpGate, HttpOriginGuard, HttpService, MIN_COMPRESSED_BYTES, ResponseFormat, RouteBackends,
    metric_label, request_class,
};

/// The maximum number of unfinished requests that a shutdown logs.
const MAX_LOGGED_REQUESTS: usize = 20;

/// A node, ready to serve requests.
pub struct App {
    server: Server,
    engine: Arc<Engine>,
    http: HttpService,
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
    #[error("{0}")]
    Chdb(#[from] ChdbError),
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
    /// Opens the storage engine and the embedded ClickHouse, and binds the port.
    ///
    /// # Errors
    /// When one of them cannot be used; the message contains the cause.
    pub async fn start(config: Config) -> Result<Self, AppError> {
        let server = bind_server(&config)?;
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
        workers.start(MemoryPurger);
        let mut replication_server = None;
        if let Some(cluster) = &components.cluster {
            replication_server = Some(tokio::spawn(
                ReplicationServer::bind(cluster.clone()).await?.run(),
            ));
        }
        Ok(Self {
            server,
            engine: engine.clone(),
            http,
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
        tracing::info!("listening on {}", self.server.url());
        daemon::supervisor::notify_ready();
        let stop = daemon::shutdown::wait_for_signal();
        let draining = self.server.run(self.http, stop).await;
        self.workers.stop().await;
        tracing::info!("stopping: finishing requests");
        let udp = async {
            if let Some((udp, stop)) = self.udp {
                // The listener may have ended by itself.
                let _result = stop.send(());
                let _result = udp.await;
            }
        };
        let finished = async { tokio::join!(draining.finished(), udp) };
        if tokio::time::timeout(self.shutdown_grace, finished)
            .await
            .is_err()
        {
            log_unfinished_requests(&self.in_flight, self.shutdown_grace);
        }
        // Until this point, the replicator can fetch the last writes.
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

/// Binds the listeners and loads the certificates.
fn bind_server(config: &Config) -> Result<Server, AppError> {
    let server_config = &config.server;
    let settings = settings::connections(server_config, raise_open_file_limit());
    if settings.connections_max < server_config.max_connections {
        tracing::warn!(
            connections = settings.connections_max,
            "server.max_connections: reduced because of the open file limit"
        );
    }
    let address = format!("{}:{}", server_config.bind_address, server_config.port);
    let listener = match server_config.bind_address.parse::<IpAddr>() {
        Ok(ip) => listen(SocketAddr::new(ip, server_config.port)),
        Err(_) => Err(io::ErrorKind::InvalidInput.into()),
    };
    let tcp = listener.map_err(|error| AppError::Listen { address, error })?;
    let unix = if server_config.unix_socket_enabled {
        Some(bind_unix_socket(&server_config.unix_socket_path)?)
    } else {
        None
    };
    Ok(Server::new(Listeners { tcp, unix }, &settings)?)
}

fn bind_unix_socket(path: &str) -> Result<UnixSocket, AppError> {
    let socket = UnixSocket::bind(path).map_err(|error| AppError::Listen {
        address: format!("unix://{path}"),
        error,
    })?;
    tracing::info!("listening on unix://{path}");
    Ok(socket)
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

/// InfluxDB compresses results but never errors.
fn is_success(
    status: StatusCode,
    _version: Version,
    _headers: &HeaderMap,
    _extensions: &Extensions,
) -> bool {
    status.is_success()
}

/// The components shared by the services of a node.
struct SharedComponents {
    engine: Arc<Engine>,
    /// `None` for a standalone node.
    cluster: Option<Arc<Cluster>>,
    pool: Arc<Pool>,
    subscriber: Subscriber,
    statistics: Arc<Statistics>,
    diagnostics: Arc<Diagnostics>,
    statements: Arc<StatementRecorder>,
    /// The state of the continuous queries.
    continuous_queries: Arc<Mutex<continuous_queries::QueryRegistry>>,
}

impl SharedComponents {
    /// A handle for applying schema changes.
    fn schema_changer(&self) -> SchemaChanger {
        SchemaChanger::new(self.engine.clone(), self.cluster.clone())
    }
}

/// Builds the authenticator, which upgrades outdated password hashes in the background.
fn build_authenticator(config: &Config, components: &SharedComponents) -> Authenticator {
    let schema_changer = components.schema_changer();
    Authenticator::new(
        components.engine.clone(),
        settings::auth(config),
        move |rehashed| {
            let result = schema_changer.apply(&SchemaChange::SetPassword {
                name: rehashed.name,
                hash: rehashed.new_hash,
                expected_hash: Some(rehashed.old_hash),
            });
            if let Err(error) = result {
                // The old hash stays valid, and the next login after a restart tries again.
                tracing::info!(%error, "cannot upgrade a password hash; keeping the old one");
            }
        },
    )
}

/// The services that handle requests below all middleware layers.
pub struct NodeServices {
    components: SharedComponents,
    authenticator: Arc<Authenticator>,
    write: WriteService,
    query: QueryService,
}

impl NodeServices {
    /// Opens the storage engine and the embedded ClickHouse.
    pub fn open(config: &Config, remote: Option<Arc<dyn RemoteStore>>) -> Result<Self, AppError> {
        let meta_dir = Path::new(&config.storage.meta_dir);
        if meta_dir.join("meta.db").exists() {
            return Err(AppError::InfluxDbDirectory(meta_dir.into()));
        }
        let environment = Environment {
            remote,
            ..Environment::default()
        };
        let engine = Arc::new(Engine::open_with(config.engine(), environment)?);
        // Inside a directory that the engine has locked, so that no other process uses it.
        let scratch_dir = Path::new(&config.storage.meta_dir).join("chdb");
        let pool = Arc::new(Pool::new(config.chdb.pool_size, &scratch_dir)?);
        if settings::executor(config) == ExecutorChoice::ClickHouse {
            pool.start()?;
        }
        let cluster = &config.cluster;
        let cluster = cluster
            .enabled
            .then(|| Arc::new(Cluster::new(engine.clone(), cluster.clone())));
        let statistics: Arc<Statistics> = Arc::default();
        let components = SharedComponents {
            subscriber: Subscriber::new(engine.clone(), statistics.clone()),
            engine,
            cluster,
            pool,
            statistics,
            diagnostics: Arc::default(),
            statements: Arc::new(settings::statement_recorder(config)),
            continuous_queries: Arc::default(),
        };
        let write = WriteService::new(
            components.engine.clone(),
            components.cluster.clone(),
            config.server.max_points_per_request,
            config.write.unsigned_integers,
            (components.subscriber.clone(), components.statistics.clone()),
        );
        Ok(Self {
            authenticator: Arc::new(build_authenticator(config, &components)),
            query: build_query_service(config, &components, write.clone()),
            write,
            components,
        })
    }

    pub fn gate(&self, config: &Config) -> HttpGate {
        HttpGate {
            authenticator: self.authenticator.clone(),
            engine: self.components.engine.clone(),
            cluster: self.components.cluster.clone(),
            peer_auth: settings::peer_auth(config),
            public_routes: settings::public_routes(config),
            statistics: self.components.statistics.clone(),
        }
    }

    pub fn routes(
        &self,
        config: &Config,
        workers: &mut Workers,
        mirror: MirrorStatus,
    ) -> Result<Dispatcher, AppError> {
        let components = &self.components;
        let scrape = init_metrics(config, workers, |node_id| MetricSources {
            engine: components.engine.clone(),
            pool: components.pool.clone(),
            query_load: Arc::new({
                let query = self.query.clone();
                move || query.load()
            }),
            statements: components.statements.clone(),
            statistics: components.statistics.clone(),
            diagnostics: components.diagnostics.clone(),
            node_id,
            disks: [
                ("data", &config.storage.data_dir),
                ("wal", &config.storage.wal_dir),
                ("meta", &config.storage.meta_dir),
            ]
            .map(|(disk, directory)| (disk, directory.into())),
            disk_free_bytes_min: config.storage.disk_min_free_mb << 20,
        })?;
        Ok(Dispatcher::new(RouteBackends {
            write: AuthorizeLayer.layer(self.write.clone()),
            query: AuthorizeLayer.layer(self.query.clone()),
            engine: components.engine.clone(),
            cluster: components.cluster.clone(),
            statistics: components.statistics.clone(),
            diagnostics: components.diagnostics.clone(),
            statements: components.statements.clone(),
            continuous_queries: ContinuousQueryList {
                engine: components.engine.clone(),
                cluster: components.cluster.clone(),
                queries: components.continuous_queries.clone(),
            },
            compactions: CompactionQueue::default(),
            backups: ActiveBackups::default(),
            migration: MigrationService::new(
                components.engine.clone(),
                components.schema_changer(),
            ),
            panicked_workers: workers.panicked(),
            mirror,
            scrape,
            // Absolute, for programs with another working directory.
            data_dir: std::path::absolute(&config.storage.data_dir).unwrap_or_default(),
            console_enabled: config.console.enabled,
            max_decompressed_body_bytes: config.server.decompressed_body_limit(),
        }))
    }
}

/// Builds the query service with its reader and limits.
fn build_query_service(
    config: &Config,
    components: &SharedComponents,
    write: WriteService,
) -> QueryService {
    let engine = &components.engine;
    let max_threads = config.chdb.max_threads;
    let reader = DispatchingReader::new(
        DirectReader::new(engine.clone(), max_threads),
        ClickHouseReader::new(engine.clone(), components.pool.clone(), max_threads),
        settings::executor(config),
    );
    let limits = QueryLimits {
        timeout: match config.server.query_timeout_secs {
            0 => None,
            seconds => Some(Duration::from_secs(seconds)),
        },
        memory_bytes_max: config.query.memory_max_mb << 20,
        buckets_max: config.query.max_select_buckets,
        rename_forwarding: Duration::from_secs(config.write.rename_forwarding_secs),
        max_concurrent: match config.server.max_concurrent_queries {
            0 => config.chdb.pool_size * 2,
            limit => limit,
        },
    };
    let parts = QueryServiceParts {
        engine: engine.clone(),
        changes: components.schema_changer(),
        schema: Arc::new(EngineSchema::new(engine.clone())),
        reader: Arc::new(reader),
        write,
        statistics: components.statistics.clone(),
        diagnostics: components.diagnostics.clone(),
        statements: components.statements.clone(),
    };
    QueryService::new(parts, limits)
}

/// Builds the middleware stack, outermost layer first.
pub fn stack<In>(
    config: &Config,
    in_flight: InFlightRequests,
    gate: HttpGate,
    routes: Dispatcher,
) -> impl Service<
    Request<In>,
    Response = Response<impl Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static>,
    Error = Infallible,
    Future: Send + 'static,
> + Clone
+ Send
+ Sync
+ 'static
where
    In: Body<Data = Bytes, Error: std::fmt::Display> + Unpin + Send + 'static,
{
    let body_limits = settings::body_limits(&config.server, config.cluster.body_limit_bytes());
    ServiceBuilder::new()
        // Outermost, so that every response, including errors of the layers below, carries the version that clients
        // look for and a request id.
        .layer(IdentifyLayer)
        .layer(InFlightLayer(in_flight))
        .layer(TraceLayer)
        .layer(MetricsLayer::new(metric_label))
        // Below these layers, so that they see and modify uncompressed responses.
        .layer(
            CompressionLayer::new()
                .gzip(true)
                .zstd(true)
                .quality(CompressionLevel::Precise(COMPRESSION_LEVEL.into()))
                .compress_when(SizeAbove::new(MIN_COMPRESSED_BYTES).and(is_success)),
        )
        // Above all layers that may respond before the body is complete.
        .layer(DrainLayer::new(body_limits))
        // The only place where errors of the layers below become responses.
        .layer(HandleErrorLayer)
        // Above the limits, so that a cross-origin web page cannot use them up.
        .layer(CheckOriginLayer::new(
            settings::origin_policy(&config.server),
            HttpOriginGuard::new(config, gate.engine.clone()),
        ))
        .layer(RateLimitLayer::new(
            config.rate_limit.per_second(),
            request_class,
        ))
        // Above the layer that reads the body, so that unauthorized clients are refused before they send it.
        .layer(AuthenticateLayer::new(gate))
        // Inside authentication, because the identity decides whether the replication header is trusted.
        .layer(LoopGuardLayer::<_, PeerCertificate>::new(
            settings::peer_auth(config),
            |error| HttpError::from(error).to_response(ResponseFormat::default()),
        ))
        // Above the concurrency limits: a slow sender must not occupy a slot that a complete request could use.
        .layer(ReceiveLayer::new(body_limits))
        // Above load shedding, so that a write keeps its slot after its client has timed out.
        .layer(TimeoutLayer::new(
            config.server.write_timeout(),
            request_class,
        ))
        .layer(ShedLayer::new(
            settings::concurrency(&config.server),
            request_class,
        ))
        .service(routes)
}

/// Sets up metrics, if they are configured.
fn init_metrics(
    config: &Config,
    workers: &mut Workers,
    sources: impl FnOnce(u64) -> MetricSources,
) -> Result<Option<ScrapeHandler>, AppError> {
    if !config.metrics.enabled {
        return Ok(None);
    }
    let handle = metrics::install().map_err(AppError::Metrics)?;
    workers.start(MetricsUpkeep(handle.clone()));
    let node_id = config.cluster.node_id.into();
    Ok(Some(ScrapeHandler::new(handle, sources(node_id))))
}
