//! Opens the storage engine, and builds the services and routes on top of it.

use std::sync::Arc;
use std::time::Duration;

use auth::Authenticator;
use change_log::Actor;
use config::{AuthBasis, Config};
use daemon::worker::Workers;
use http_server::layers::AuthorizeLayer;
use iceberg_node::{ExportStatus, ExportWorker, IcebergCatalog};
use mirror::MirrorStatus;
use query::read::DirectReader;
use query::schema::EngineSchema;
use replication::{Cluster, SchemaChanger};
use scheduler::{ContinuousQueryList, TaskService};
use services::clients::{TokenUseSaver, load_token_uses};
use services::monitor::metrics::{self, MetricSources, MetricsUpkeep, ScrapeHandler};
use services::monitor::{Diagnostics, Statistics};
use services::securing::Securing;
use services::statement_summary::StatementRecorder;
use services::statements::{QueryLimits, QueryService, QueryServiceParts, ReadService};
use services::write::WriteService;
use sql::EnginePool;
use storage::{Engine, Environment, SchemaChange};
use storage_settings::engine_config;
use streams::StreamService;
use subscriber::Subscriber;
use takeover::TakeoverNotice;
use tower::Layer;

use super::{AppError, settings};
use crate::http::{
    ActiveBackups, ClientWrites, CompactionQueue, Dispatcher, HttpGate, Precautions, ProxyGuard,
    RouteBackends, VersionRule,
};

/// The components shared by the services of a node.
pub(super) struct SharedComponents {
    pub engine: Arc<Engine>,
    /// `None` for a standalone node.
    pub cluster: Option<Arc<Cluster>>,
    pub subscriber: Subscriber,
    pub statistics: Arc<Statistics>,
    diagnostics: Arc<Diagnostics>,
    statements: Arc<StatementRecorder>,
    /// The state of the continuous queries.
    pub continuous_queries: ContinuousQueryList,
}

impl SharedComponents {
    /// A handle for applying schema changes.
    pub fn schema_changer(&self) -> SchemaChanger {
        SchemaChanger::new(self.engine.clone(), self.cluster.clone())
    }
}

/// Builds the authenticator, which upgrades outdated password hashes in the background.
fn build_authenticator(config: &Config, components: &SharedComponents) -> Authenticator {
    let schema_changer = components.schema_changer();
    Authenticator::new(
        components.engine.clone(),
        settings::auth(config, create_local_login(config)),
        load_token_uses(&components.engine),
        move |rehashed| {
            let result = schema_changer.apply(
                &SchemaChange::SetPassword {
                    name: rehashed.name,
                    hash: rehashed.new_hash,
                    expected_hash: Some(rehashed.old_hash),
                },
                &Actor::Node,
            );
            if let Err(error) = result {
                // The old hash stays valid, and the next login after a restart tries again.
                tracing::info!(%error, "cannot upgrade a password hash; keeping the old one");
            }
        },
    )
}

/// The services that handle requests below all middleware layers.
pub struct NodeServices {
    pub(super) components: SharedComponents,
    pub(super) authenticator: Arc<Authenticator>,
    proxy_guard: Arc<ProxyGuard>,
    pub(super) write: WriteService,
    pub(super) query: QueryService,
    pub(super) reads: ReadService,
    pub(super) streams: StreamService,
    /// `None` if SQL is turned off.
    pub(super) engines: Option<Arc<EnginePool>>,
}

impl NodeServices {
    /// Opens the storage engine.
    pub fn open(config: &Config, environment: Environment) -> Result<Self, AppError> {
        let engine = Arc::new(Engine::open_with(engine_config(config), environment)?);
        if config.auth_basis == AuthBasis::AdminVariables {
            // If this start is interrupted, the node is no longer new at the next one.
            engine.mark_secured()?;
        } else if config.auth.enabled {
            engine.secure_once_admin_exists();
        }

        let cluster = config.cluster.enabled.then(|| {
            let mut cluster = Cluster::new(engine.clone(), config.cluster.clone());
            cluster.is_open = settings::is_open(config);
            cluster.requires_credentials = config.auth.enabled;
            Arc::new(cluster)
        });
        let statistics: Arc<Statistics> = Arc::default();
        let components = SharedComponents {
            continuous_queries: ContinuousQueryList::new(engine.clone(), cluster.clone()),
            subscriber: Subscriber::new(engine.clone(), statistics.subscriptions.clone()),
            engine,
            cluster,
            statistics,
            diagnostics: Arc::default(),
            statements: Arc::new(settings::statement_recorder(config)),
        };

        let write = WriteService::new(
            components.engine.clone(),
            components.cluster.clone(),
            config.server.max_points_per_request,
            config.memory().copied_tag_bytes_max(),
            config.write.unsigned_integers,
            components.subscriber.clone(),
            components.statistics.clone(),
        );
        let query = build_query_service(config, &components, write.clone());
        // The storage engine has locked `meta_dir`, so no other node uses the pool's directory inside it.
        let engines = settings::sql(config).map(EnginePool::new).map(Arc::new);
        let authenticator = Arc::new(build_authenticator(config, &components));

        Ok(Self {
            proxy_guard: Arc::new(ProxyGuard::new(config, authenticator.clone())),
            authenticator,
            reads: ReadService::new(query.clone(), engines.clone()),
            streams: StreamService {
                engine: components.engine.clone(),
                cluster: components.cluster.clone(),
                changes: components.schema_changer(),
                statistics: components.statistics.clone(),
                settings: settings::streams(config),
                running: Arc::default(),
            },
            engines,
            query,
            write,
            components,
        })
    }

    pub(super) fn tasks(&self, config: &Config) -> TaskService {
        TaskService {
            engine: self.components.engine.clone(),
            changes: self.components.schema_changer(),
            queries: self.query.clone(),
            authenticator: self.authenticator.clone(),
            is_enabled: config.continuous_queries.enabled,
            notifications: Arc::new(settings::notifications(config)),
        }
    }

    pub(super) fn token_use_saver(&self) -> TokenUseSaver {
        TokenUseSaver {
            engine: self.components.engine.clone(),
            authenticator: self.authenticator.clone(),
        }
    }

    fn securing(&self, config: &Config) -> Securing {
        Securing {
            engine: self.components.engine.clone(),
            changes: self.components.schema_changer(),
            is_configured: settings::fixed_auth(config).is_some(),
            has_peer_proof: config.has_peer_proof(),
        }
    }

    pub fn gate(&self, config: &Config) -> HttpGate {
        HttpGate {
            authenticator: self.authenticator.clone(),
            proxy_guard: self.proxy_guard.clone(),
            engine: self.components.engine.clone(),
            cluster: self.components.cluster.clone(),
            peer_auth: settings::peer_auth(config),
            public_routes: settings::public_routes(config),
            may_be_secured_by_peers: settings::fixed_auth(config).is_none()
                && config.has_peer_proof(),
            own_address: config.server.bind_address.parse().ok(),
            statistics: self.components.statistics.clone(),
        }
    }

    pub fn routes(
        &self,
        config: &Config,
        workers: &mut Workers,
        mirror: MirrorStatus,
        takeover: TakeoverNotice,
    ) -> Result<Dispatcher, AppError> {
        let components = &self.components;
        let exporter = ExportWorker::new(
            config,
            components.engine.clone(),
            components.cluster.clone(),
        );
        let iceberg_export = exporter.as_ref().map(ExportWorker::status);

        let scrape = init_metrics(config, workers, |node_id| MetricSources {
            engine: components.engine.clone(),
            cluster: components.cluster.clone(),
            query_load: Arc::new({
                let query = self.query.clone();
                move || query.load()
            }),
            iceberg: Arc::new({
                let status = iceberg_export.clone();
                move || status.as_ref().map(ExportStatus::metrics)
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

        if let Some(exporter) = exporter {
            workers.start(exporter);
        }

        Ok(Dispatcher::new(RouteBackends {
            write: AuthorizeLayer.layer(self.write.clone()),
            query: self.query.clone(),
            reads: self.reads.clone(),
            management: api_v2::Management {
                engine: components.engine.clone(),
                changes: components.schema_changer(),
                securing: self.securing(config),
                tasks: self.tasks(config),
                streams: self.streams.clone(),
                dashboards: api_v2::DashboardStore::new(
                    components.engine.clone(),
                    components.schema_changer(),
                    self.write.clone(),
                ),
            },
            authenticator: self.authenticator.clone(),
            proxy_guard: self.proxy_guard.clone(),
            engine: components.engine.clone(),
            cluster: components.cluster.clone(),
            statistics: components.statistics.clone(),
            client_writes: Arc::new(ClientWrites::new(
                components.statistics.clients.clone(),
                components.engine.clone(),
            )),
            diagnostics: components.diagnostics.clone(),
            statements: components.statements.clone(),
            continuous_queries: components.continuous_queries.clone(),
            compactions: CompactionQueue::default(),
            backups: ActiveBackups::default(),
            panicked_workers: workers.panicked(),
            mirror,
            iceberg_export,
            iceberg_catalog: IcebergCatalog::new(config, components.engine.clone()),
            scrape,
            // The path is made absolute, because external programs may have another working directory.
            data_dir: std::path::absolute(&config.storage.data_dir).unwrap_or_default(),
            precautions: Precautions::new(config),
            takeover,
            versions: VersionRule::new(&config.server),
            console_enabled: config.console.enabled,
            replaces_v2: config.influxdb2.is_replaced,
            max_decompressed_body_bytes: config.server.decompressed_body_limit(),
            max_row_limit: config.query.max_row_limit,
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
    let reader = DirectReader::new(engine.clone(), config.chdb.max_threads);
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
    influxql::set_local_zone(time_zones::local_zone(engine.now_ns()));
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

fn create_local_login(config: &Config) -> Option<auth::LocalLogin> {
    let key = auth::generate_token();
    match config::local_key::store(config, &key) {
        Ok(is_stored) => is_stored.then(|| auth::LocalLogin::new(config::local_key::USER, &key)),
        Err(error) => {
            tracing::info!(%error, "cannot write to the temporary directory, so `influxd backup` needs a password wherever clients do");
            None
        }
    }
}
