//! Dispatches each request to the handler of its route.

use std::convert::Infallible;
use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use continuous_queries::ContinuousList;
use daemon::worker::PanickedWorkers;
use http_server::layers::{Authorize, UnknownPage};
use hyper::header::ORIGIN;
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode};
use mirror::MirrorStatus;
use replication::Cluster;
use services::migration::MigrationService;
use services::monitor::metrics::Scrape;
use services::monitor::{Diagnostics, Statistics, vars};
use services::statement_summary::Statements;
use services::statements::QueryService;
use services::write::WriteService;
use storage::Engine;
use tower::Service;

use super::admin::backup::Backups;
use super::admin::compaction::{self, Compactions};
use super::admin::{backup, cardinality, cluster, files, import, migration, monitoring};
use super::common::compress::compress;
use super::common::cors;
use super::common::error::HttpError;
use super::common::format::Format;
use super::common::request::{Admitted, Received};
use super::common::response::{Answer, json, no_content};
use super::route_table::{self, Action, Route};
use super::v1::{ping, prometheus, query, write};
use super::v2::{buckets, delete};
use super::{console, replicate};

/// The service that dispatches requests.
#[derive(Clone)]
pub struct Routes(Arc<Backends>);

/// The services and state behind the routes.
pub struct Backends {
    pub write: Authorize<WriteService>,
    pub query: Authorize<QueryService>,
    pub engine: Arc<Engine>,
    /// `None` for a standalone node.
    pub cluster: Option<Arc<Cluster>>,
    pub statistics: Arc<Statistics>,
    pub diagnostics: Arc<Diagnostics>,
    pub statements: Arc<Statements>,
    pub continuous: ContinuousList,
    pub compactions: Compactions,
    pub backups: Backups,
    pub migration: MigrationService,
    /// The background workers that panicked.
    pub panicked: PanickedWorkers,
    pub mirror: MirrorStatus,
    /// Whether the web console is enabled.
    pub has_console: bool,
    /// `None` if metrics are off.
    pub scrape: Option<Scrape>,
    /// The directory of the data files.
    pub data_dir: PathBuf,
    /// The maximum size of a body after decompression, in bytes.
    pub plain_body_bytes_max: usize,
}

/// Checks everything about a request that its head reveals, so that it can be rejected before its body arrives. The
/// handlers check again, because databases and privileges may change in the meantime.
///
/// # Errors
/// Like the handler of the route.
pub fn check_head(request: &Parts, admitted: &Admitted, engine: &Engine) -> Result<(), HttpError> {
    let (identity, parameters) = (&admitted.identity, &admitted.parameters);
    let route = route_table::find(request.uri.path()).ok_or(HttpError::NotFound)?;
    route.check_method(&request.method)?;
    if request.method != Method::POST {
        return Ok(());
    }
    match route.action {
        Action::Write if route_table::brings_entries(&request.headers) => Ok(()),
        Action::Write | Action::Import => write::check(parameters, identity, engine).map(|_| ()),
        Action::WriteV2 => write::check_v2(parameters, identity, engine).map(|_| ()),
        Action::QueryV2 => Err(HttpError::Flux),
        Action::DeleteV2 => delete::check(parameters, identity, engine).map(|_| ()),
        Action::PrometheusWrite => {
            prometheus::check_write(parameters, identity, engine).map(|_| ())
        }
        Action::PrometheusRead => prometheus::check_read(parameters, identity).map(|_| ()),
        _ => Ok(()),
    }
}

/// Counts a request, in total and for its route. A request with an unsupported method counts only in total.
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
pub fn count_answer(status: StatusCode, statistics: &Statistics) {
    if status.is_client_error() {
        statistics.client_errors.add(1);
    } else if status.is_server_error() {
        statistics.server_errors.add(1);
    }
}

impl Routes {
    /// Creates the service.
    #[must_use]
    pub fn new(backends: Backends) -> Self {
        Self(Arc::new(backends))
    }
}

impl Backends {
    async fn route(&self, request: Request<Bytes>) -> Result<Answer, HttpError> {
        let route = route_table::find(request.uri().path()).ok_or(HttpError::NotFound)?;
        let page = request.extensions().get::<UnknownPage>().copied();
        let mut request = Received::new(request, self.plain_body_bytes_max);
        if request.identity.name().is_some() {
            // The body may have taken long to arrive.
            request.identity = self
                .engine
                .with_schema(|schema| request.identity.refreshed(schema));
        }
        route.check_method(&request.method)?;
        let format = Format::of(&request.headers, request.asks("pretty"));
        let mut answer = if request.method == Method::OPTIONS {
            ping::options()
        } else {
            let answer = self.answer(route, &mut request, page).await;
            answer.unwrap_or_else(|error| error.answer(format))
        };
        let headers = &request.headers;
        if let Some(origin) = headers.get(ORIGIN) {
            cors::allow(origin.clone(), answer.headers_mut());
        }
        Ok(compress(answer, headers))
    }

    async fn answer(
        &self,
        route: &Route,
        request: &mut Received,
        page: Option<UnknownPage>,
    ) -> Result<Answer, HttpError> {
        let (statistics, engine) = (&self.statistics, &self.engine);
        let parameters = &request.parameters;
        if route.returns_points {
            self.query.unguarded().check_whole()?;
        }
        match route.action {
            Action::Query => {
                query::handle(self.query.clone(), request, page, &self.statements).await
            }
            Action::Write if route_table::brings_entries(&request.headers) => {
                replicate::handle(self.cluster.as_deref(), request).await
            }
            Action::Write => write::handle(self.write.clone(), request, engine).await,
            Action::WriteV2 => write::handle_v2(self.write.clone(), request, engine).await,
            Action::QueryV2 => Err(HttpError::Flux),
            Action::DeleteV2 => delete::handle(self.query.unguarded(), request, engine).await,
            Action::BucketsV2 => {
                Box::pin(buckets::handle_all(self.query.unguarded(), request, engine)).await
            }
            Action::BucketV2 => {
                Box::pin(buckets::handle_one(self.query.unguarded(), request, engine)).await
            }
            Action::PrometheusWrite => {
                prometheus::write(self.write.unguarded(), request, engine).await
            }
            Action::PrometheusRead => {
                prometheus::read_samples(self.query.unguarded(), request).await
            }
            Action::Ping => Ok(ping::ping(parameters)),
            Action::Status => Ok(no_content()),
            Action::Health => Ok(ping::health(engine, &self.panicked, &self.mirror)),
            Action::Ready => Ok(ping::ready(
                engine,
                &self.panicked,
                &self.mirror,
                &self.diagnostics,
            )),
            Action::Metrics => monitoring::metrics(&request.method, self.scrape.as_ref()),
            Action::DebugVars => {
                let vars = vars(statistics, engine, &self.diagnostics);
                Ok(json(StatusCode::OK, &vars))
            }
            Action::LogLevel => monitoring::log_level(&request.method, parameters),
            Action::Statements => {
                monitoring::statements(&request.method, parameters, &self.statements)
            }
            Action::ContinuousQueries => {
                let list = tokio::task::block_in_place(|| self.continuous.json());
                Ok(json(StatusCode::OK, &list))
            }
            Action::Storage => Ok(compaction::usage(engine)),
            Action::Compact => self.compactions.handle(engine, request).await,
            Action::Backup => self.backups.handle(engine, request).await,
            Action::Export => backup::export(engine, request),
            Action::Import => import::handle(self.write.clone(), request, engine).await,
            Action::Digest => backup::digest(engine, request),
            Action::Migration => {
                Box::pin(migration::handle(&self.migration, engine, request)).await
            }
            Action::Console => console::page(&request.headers, self.has_console),
            Action::Root => console::redirect(&request.headers, self.has_console),
            Action::Cardinality => cardinality::count(engine, parameters),
            Action::Files => files::list(engine, &self.data_dir, request),
            // Boxed, because otherwise the future of every request would have to reserve space for it.
            Action::Cluster(operation) => {
                Box::pin(cluster::handle(operation, self.cluster.as_deref(), request)).await
            }
        }
    }
}

impl Service<Request<Bytes>> for Routes {
    type Response = Answer;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Answer, Infallible>> + Send>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        let backends = self.0.clone();
        Box::pin(async move {
            let statistics = &backends.statistics;
            count_request(request.uri().path(), request.method(), statistics);
            statistics.requests_active.add(1);
            let answer = backends.route(request).await;
            let answer = answer.unwrap_or_else(|error| error.answer(Format::default()));
            statistics.requests_active.end();
            count_answer(answer.status(), statistics);
            Ok(answer)
        })
    }
}
