//! Dispatches each request to the handler of its route.

use std::convert::Infallible;
use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use api_v2::Management;
use auth::Authenticator;
use bytes::Bytes;
use daemon::worker::PanickedWorkers;
use http_server::layers::Authorize;
use hyper::header::ORIGIN;
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode};
use iceberg_node::{ExportStatus, IcebergCatalog};
use migration_node::MigrationService;
use mirror::MirrorStatus;
use replication::Cluster;
use scheduler::ContinuousQueryList;
use services::monitor::metrics::ScrapeHandler;
use services::monitor::{Diagnostics, Statistics, debug_vars};
use services::statement_summary::StatementRecorder;
use services::statements::{QueryService, ReadService};
use services::write::WriteService;
use storage::Engine;
use tower::Service;

use super::admin::backup::ActiveBackups;
use super::admin::compaction::{self, CompactionQueue};
use super::admin::precautions::Precautions;
use super::admin::{
    backup, cardinality, clients, cluster, correct, files, iceberg, import, merge, migration,
    monitoring, repair, session, warnings,
};
use super::client_writes::ClientWrites;
use super::common::compress::compress;
use super::common::cors;
use super::common::error::HttpError;
use super::common::format::ResponseFormat;
use super::common::request::{Admission, HttpRequest};
use super::common::response::{HttpResponse, json, no_content};
use super::common::retry::RetryAfterMiss;
use super::common::version::VersionRule;
use super::promql;
use super::proxied::ProxyGuard;
use super::refused_changes::FailedRequest;
use super::route_table::{self, Route, RouteAction};
use super::v1::{ping, policies_as_buckets, query, remote_read, remote_write, write};
use super::v2::{delete, management};
use super::{console, flux, iceberg_catalog, replicate, sql, v3};

/// The service that dispatches requests.
#[derive(Clone)]
pub struct Dispatcher(Arc<RouteBackends>);

/// The services and state behind the routes.
pub struct RouteBackends {
    pub write: Authorize<WriteService>,
    pub reads: ReadService,
    /// For routes that make a change and authorize it themselves.
    pub query: QueryService,
    pub management: Management,
    pub authenticator: Arc<Authenticator>,
    pub proxy_guard: Arc<ProxyGuard>,
    pub engine: Arc<Engine>,
    /// `None` for a standalone node.
    pub cluster: Option<Arc<Cluster>>,
    pub statistics: Arc<Statistics>,
    pub client_writes: Arc<ClientWrites>,
    pub diagnostics: Arc<Diagnostics>,
    pub statements: Arc<StatementRecorder>,
    pub continuous_queries: ContinuousQueryList,
    pub compactions: CompactionQueue,
    pub backups: ActiveBackups,
    pub precautions: Precautions,
    pub takeover: takeover::TakeoverNotice,
    /// The background workers that panicked.
    pub panicked_workers: PanickedWorkers,
    pub mirror: MirrorStatus,
    /// `None` if `iceberg.location` is empty.
    pub iceberg_export: Option<ExportStatus>,
    /// `None` if `iceberg.location` is empty.
    pub iceberg_catalog: Option<IcebergCatalog>,
    pub versions: VersionRule,
    /// Whether the web console is enabled.
    pub console_enabled: bool,
    /// Whether the node takes the place of an InfluxDB 2.x.
    pub replaces_v2: bool,
    /// `None` if metrics are off.
    pub scrape: Option<ScrapeHandler>,
    /// The directory of the data files.
    pub data_dir: PathBuf,
    /// The maximum size of a body after decompression, in bytes.
    pub max_decompressed_body_bytes: usize,
    /// The maximum number of rows in a response of `/query` that is not chunked; 0 = no limit.
    pub max_row_limit: usize,
}

/// Validates everything that can be checked from the request head, so that a request can be rejected before its body
/// arrives. The handlers check again, because databases and privileges may change in the meantime.
///
/// # Errors
/// When the route's handler would reject the request.
pub fn check_head(
    request: &Parts,
    admission: &Admission,
    engine: &Engine,
) -> Result<(), HttpError> {
    let identity = &admission.identity;
    let parameters = &admission.parameters;
    let route = route_table::require(request.uri.path())?;
    route.check_method(&request.method)?;

    if request.method == Method::OPTIONS {
        return Ok(());
    }
    let is_list_of_buckets =
        route.action == RouteAction::BucketsV2 && request.method == Method::GET;
    if route.action == RouteAction::Management || is_list_of_buckets {
        management::require_user(identity)?;
    }

    if request.method != Method::POST {
        return Ok(());
    }

    match route.action {
        RouteAction::Write if route_table::has_wal_entries(&request.headers) => Ok(()),
        RouteAction::Import if import::is_preview_without_database(parameters, identity) => Ok(()),
        RouteAction::Write | RouteAction::Import => {
            write::check(parameters, identity, admission.client, engine).map(|_| ())
        }
        RouteAction::WriteV2 => {
            write::check_v2(parameters, identity, admission.client, engine).map(|_| ())
        }
        RouteAction::WriteV3 => {
            v3::check(parameters, &request.headers, identity, engine).map(|_| ())
        }
        RouteAction::DeleteV2 => {
            delete::check(parameters, identity, admission.client, engine).map(|_| ())
        }
        RouteAction::PrometheusWrite => {
            remote_write::check(parameters, &request.headers, identity, engine).map(|_| ())
        }
        RouteAction::PrometheusRead | RouteAction::Promql(_) => {
            remote_read::check(parameters, identity, engine).map(|_| ())
        }
        _ => Ok(()),
    }
}

/// Returns false for routes that may have written before they miss something. Their services catch up with the cluster
/// where they look it up.
fn is_repeatable(action: RouteAction) -> bool {
    !action.is_write()
        && !matches!(
            action,
            RouteAction::Query | RouteAction::QueryV2 | RouteAction::Migration
        )
}

/// Increments the total request counter and, if the route supports the method, the route's own counter.
pub fn count_request(path: &str, method: &Method, statistics: &Statistics) {
    statistics.requests.add(1);
    let route = route_table::find(path).filter(|route| route.check_method(method).is_ok());
    if let Some(counter) = route.and_then(|route| route.counter)
        && method != Method::OPTIONS
    {
        counter(statistics).add(1);
    }
}

/// Counts an error response.
pub fn count_response(status: StatusCode, statistics: &Statistics) {
    if status.is_client_error() {
        statistics.client_errors.add(1);
    } else if status.is_server_error() {
        statistics.server_errors.add(1);
    }
}

impl Dispatcher {
    /// Creates the service.
    #[must_use]
    pub fn new(backends: RouteBackends) -> Self {
        Self(Arc::new(backends))
    }

    #[must_use]
    pub fn client_writes(&self) -> Arc<ClientWrites> {
        self.0.client_writes.clone()
    }
}

impl RouteBackends {
    fn debug_vars(&self) -> HttpResponse {
        let vars = debug_vars(&self.statistics, &self.engine, &self.diagnostics);
        json(StatusCode::OK, &vars)
    }

    fn ping(&self, request: &HttpRequest) -> HttpResponse {
        let parameters = &request.parameters;
        let version = self.versions.choose_for_ping(parameters, &request.headers);
        ping::ping(parameters, version)
    }

    async fn ready(&self, request: &HttpRequest) -> Result<HttpResponse, HttpError> {
        self.probe(request).ready(&self.diagnostics).await
    }

    async fn health(&self, request: &HttpRequest) -> HttpResponse {
        self.probe(request).health().await
    }

    fn describe_session(&self, request: &HttpRequest) -> HttpResponse {
        session::describe(request, self.authenticator.is_enabled(), &self.engine)
    }

    fn probe<'a>(&'a self, request: &'a HttpRequest) -> ping::HealthProbe<'a> {
        ping::HealthProbe {
            engine: &self.engine,
            cluster: self.cluster.as_deref(),
            panicked_workers: &self.panicked_workers,
            mirror: &self.mirror,
            authenticator: &self.authenticator,
            proxy_warning: self.proxy_guard.warning(),
            request,
            version: self.versions.choose(&request.parameters, &request.headers),
        }
    }

    async fn route(&self, request: &mut HttpRequest) -> Result<HttpResponse, HttpError> {
        let route = route_table::require(request.uri.path())?;
        // Privileges may have changed while the body was arriving.
        request.refresh_identity(&self.engine);
        route.check_method(&request.method)?;
        let format =
            ResponseFormat::from_headers(&request.headers, request.is_param_true("pretty"));
        let mut response = if request.method == Method::OPTIONS {
            ping::options()
        } else {
            let response = self.dispatch_with_retry(route, request).await;
            response.unwrap_or_else(|error| {
                let failed = FailedRequest {
                    method: &request.method,
                    path: request.uri.path(),
                    parameters: &request.parameters,
                    actor: request.actor(),
                };
                failed.log_if_refused(&error, &self.engine);
                error.to_response(format)
            })
        };
        request.client.mark(&mut response);
        self.client_writes
            .note_handled(route, request, &mut response);

        let headers = &request.headers;
        if let Some(origin) = headers.get(ORIGIN) {
            cors::allow_origin(origin.clone(), response.headers_mut());
            if request.method == Method::OPTIONS
                && route.path.starts_with(route_table::V2_BASE_PATH)
            {
                cors::allow_v2_requests(response.headers_mut());
            }
        }
        Ok(compress(response, headers))
    }

    async fn dispatch_with_retry(
        &self,
        route: &Route,
        request: &mut HttpRequest,
    ) -> Result<HttpResponse, HttpError> {
        let cluster = if is_repeatable(route.action) {
            self.cluster.as_deref()
        } else {
            None
        };
        let retry = RetryAfterMiss::prepare(cluster, request);
        let (error, retry) = match (self.dispatch(route, request).await, retry) {
            (Err(error), Some(retry)) => (error, retry),
            (outcome, _) => return outcome,
        };
        let request = Box::pin(retry.request_after(&error)).await?;
        let mut request = request.ok_or(error)?;
        Box::pin(self.dispatch(route, &mut request)).await
    }

    /// Serves a management route of InfluxDB 2.x. Those for buckets also have the answers of 1.x.
    async fn manage(
        &self,
        action: RouteAction,
        request: &mut HttpRequest,
    ) -> Result<HttpResponse, HttpError> {
        let is_v1 = policies_as_buckets::serves(request, &self.engine);
        match action {
            RouteAction::BucketsV2 if is_v1 => {
                policies_as_buckets::handle_collection(&self.query, request, &self.engine).await
            }
            RouteAction::BucketV2 if is_v1 => {
                policies_as_buckets::handle_item(&self.query, request, &self.engine).await
            }
            _ => management::handle(&self.management, request).await,
        }
    }

    async fn migrate(&self, request: &mut HttpRequest) -> Result<HttpResponse, HttpError> {
        let writes = self.write.unguarded();
        let cluster = self.cluster.as_deref();
        let service = MigrationService::new(
            self.engine.clone(),
            self.cluster.clone(),
            self.management.changes.clone(),
            self.management.securing.clone(),
            request.actor(),
        );
        migration::handle(service, &self.reads, writes, &self.engine, cluster, request).await
    }

    async fn merge(&self, request: &mut HttpRequest) -> Result<HttpResponse, HttpError> {
        merge::handle(&self.write, &self.engine, self.cluster.is_some(), request).await
    }

    async fn correct(&self, request: &mut HttpRequest) -> Result<HttpResponse, HttpError> {
        correct::handle(&self.write, &self.engine, self.cluster.as_ref(), request).await
    }

    async fn query_influxql(&self, request: &mut HttpRequest) -> Result<HttpResponse, HttpError> {
        query::handle(
            &self.reads,
            &self.engine,
            request,
            &self.statements,
            self.max_row_limit,
        )
        .await
    }

    async fn query_flux(&self, request: &mut HttpRequest) -> Result<HttpResponse, HttpError> {
        flux::handle(&self.reads, request, &self.statements).await
    }

    fn list_clients(&self) -> HttpResponse {
        let is_cluster = self.cluster.is_some();
        clients::list(
            &self.client_writes,
            &self.authenticator,
            &self.engine,
            is_cluster,
            self.proxy_guard.warning(),
        )
    }

    fn takeover_notice(&self, request: &HttpRequest) -> Result<HttpResponse, HttpError> {
        super::admin::takeover::handle(&self.takeover, &request.method)
    }

    fn list_continuous_queries(&self) -> HttpResponse {
        let list = tokio::task::block_in_place(|| self.continuous_queries.to_json());
        json(StatusCode::OK, &list)
    }

    /// Handlers that wait are boxed, because otherwise the future of every request would have to reserve space for the
    /// largest of them. The line protocol handler is small, so it is not boxed.
    async fn dispatch(
        &self,
        route: &Route,
        request: &mut HttpRequest,
    ) -> Result<HttpResponse, HttpError> {
        let engine = &self.engine;
        let parameters = &request.parameters;
        let queries = &self.query;
        let cluster = self.cluster.as_deref();

        if let Some(duty) = route.duty {
            queries.check_duty(duty)?;
        }

        match route.action {
            RouteAction::Query => Box::pin(self.query_influxql(request)).await,
            RouteAction::Sql => Box::pin(sql::handle(&self.reads, request)).await,
            RouteAction::Write if route_table::has_wal_entries(&request.headers) => {
                Box::pin(replicate::handle(cluster, request)).await
            }
            RouteAction::Write => write::handle(self.write.clone(), request, engine).await,
            RouteAction::WriteV2 => write::handle_v2(self.write.clone(), request, engine).await,
            RouteAction::WriteV3 => {
                Box::pin(v3::write(self.write.clone(), queries, request, engine)).await
            }
            RouteAction::QueryV2 => Box::pin(self.query_flux(request)).await,
            RouteAction::DeleteV2 => Box::pin(delete::handle(queries, request, engine)).await,
            RouteAction::BucketsV2
            | RouteAction::BucketV2
            | RouteAction::Management
            | RouteAction::Setup => Box::pin(self.manage(route.action, request)).await,
            RouteAction::SignIn => {
                Box::pin(management::sign_in(&self.authenticator, request)).await
            }
            RouteAction::SignOut => management::sign_out(&self.authenticator, request),
            RouteAction::PrometheusWrite => {
                let service = self.write.unguarded();
                Box::pin(remote_write::handle(service, request, engine)).await
            }
            RouteAction::PrometheusRead => {
                Box::pin(remote_read::handle(&self.reads, request, engine)).await
            }
            RouteAction::Promql(route) => {
                Box::pin(promql::handle(route, &self.reads, request, engine)).await
            }
            RouteAction::Ping => Ok(self.ping(request)),
            RouteAction::Status => Ok(no_content()),
            RouteAction::Health => Ok(Box::pin(self.health(request)).await),
            RouteAction::Ready => Box::pin(self.ready(request)).await,
            RouteAction::Metrics => monitoring::metrics(&request.method, self.scrape.as_ref()),
            RouteAction::DebugVars => Ok(self.debug_vars()),
            RouteAction::LogLevel => monitoring::log_level(&request.method, parameters),
            RouteAction::Precautions => Ok(self.precautions.describe(&self.backups)),
            RouteAction::Warnings => Box::pin(warnings::preview(engine, request)).await,
            RouteAction::Takeover => self.takeover_notice(request),
            RouteAction::Session => Ok(self.describe_session(request)),
            RouteAction::Statements => {
                monitoring::statements(&request.method, parameters, &self.statements)
            }
            RouteAction::Clients => Ok(self.list_clients()),
            RouteAction::ContinuousQueries => Ok(self.list_continuous_queries()),
            RouteAction::Storage => Ok(compaction::usage(engine)),
            RouteAction::Compact => Box::pin(self.compactions.handle(engine, request)).await,
            RouteAction::Backup => Box::pin(self.backups.handle(engine, cluster, request)).await,
            RouteAction::Repair => Box::pin(repair::handle(engine, request)).await,
            RouteAction::Export => {
                Box::pin(backup::export(&self.reads, engine, cluster, request)).await
            }
            RouteAction::Iceberg => {
                Box::pin(iceberg::handle(self.iceberg_export.as_ref(), request)).await
            }
            RouteAction::IcebergCatalog => {
                let catalog = self.iceberg_catalog.as_ref();
                Box::pin(iceberg_catalog::handle(catalog, request)).await
            }
            RouteAction::Import => {
                Box::pin(import::handle(self.write.clone(), request, engine)).await
            }
            RouteAction::Merge => Box::pin(self.merge(request)).await,
            RouteAction::Correct => Box::pin(self.correct(request)).await,
            RouteAction::Digest => Box::pin(backup::digest(&self.reads, engine, request)).await,
            RouteAction::Migration => Box::pin(self.migrate(request)).await,
            RouteAction::Console => console::serve(&request.headers, self.console_enabled),
            RouteAction::DashboardBookmark => {
                console::follow_bookmark(request.uri.path(), self.console_enabled)
            }
            RouteAction::Root => {
                console::root(&request.headers, self.console_enabled, self.replaces_v2)
            }
            RouteAction::Cardinality => cardinality::count(engine, parameters),
            RouteAction::Files => files::list(engine, &self.data_dir, request),
            RouteAction::Cluster(operation) => {
                Box::pin(cluster::handle(operation, cluster, request)).await
            }
        }
    }
}

impl Service<Request<Bytes>> for Dispatcher {
    type Response = HttpResponse;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<HttpResponse, Infallible>> + Send>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        let backends = self.0.clone();
        let mut request = HttpRequest::new(request, backends.max_decompressed_body_bytes);
        Box::pin(async move {
            let statistics = &backends.statistics;
            count_request(request.uri.path(), &request.method, statistics);
            statistics.requests_active.add(1);
            let response = backends.route(&mut request).await;
            let response =
                response.unwrap_or_else(|error| error.to_response(ResponseFormat::default()));
            statistics.requests_active.decrement();
            count_response(response.status(), statistics);
            Ok(response)
        })
    }
}
