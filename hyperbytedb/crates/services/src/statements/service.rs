//! The query service: executes statements and streams the encoded results in chunks.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use auth::{Forbidden, Identity, Permit, authorize};
use http_server::layers::{Authorizable, RequestId};
use influxql::ast::{CreateDatabase, DeleteSeries, Query, SelectStatement, Statement};
use query::context::QueryContext;
use query::encode::Encode;
use query::error::QueryError;
use query::execute::execute_select;
use query::kind::{StatementExecutor, reads_schema, statement_kind};
use query::output::SeriesChunk;
use query::scan::ScanReader;
use query::scan_budget::ScanBudget;
use query::scan_stats::ScanStats;
use query::schema::SchemaView;
use replication::{Duty, SchemaChanger};
use storage::Engine;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::mpsc;
use tower::Service;
use tracing::Span;

use super::admission::AdmissionControl;
use super::error::StatementError;
use super::into;
use super::query_thread;
use super::request::{
    InlineBudget, RunningQuery, may_run_inline, may_run_non_blocking, run, run_inline,
};
use super::running::{RunningQueries, RunningText};
use super::schema;
use super::shards::ShardIds;
use super::stream::{MAX_PENDING_CHUNKS, ResponseChunk, ResultStream};
use crate::monitor::metrics::QueryLoad;
use crate::monitor::{Diagnostics, Statistics, collect};
use crate::statement_summary::StatementRecorder;
use crate::write::WriteService;

/// A client that leaves its pending chunks unread for this long is treated as disconnected. A stalled connection is
/// closed sooner than this, but a stalled HTTP/2 stream has no other timeout.
pub(super) const CLIENT_READ_TIMEOUT: Duration = Duration::from_secs(300);

/// The limits of one statement.
#[derive(Debug, Clone, Copy)]
pub struct QueryLimits {
    pub timeout: Option<Duration>,
    pub memory_bytes_max: usize,
    pub buckets_max: usize,
    /// The maximum number of requests that execute concurrently; others wait.
    pub max_concurrent: usize,
    /// How long writes to the old name are forwarded after a rename.
    pub rename_forwarding: Duration,
}

/// Creates an empty encoder.
pub type EncoderFactory = Box<dyn Fn() -> Box<dyn Encode> + Send + Sync>;

/// A parsed request.
pub struct QueryRequest {
    pub identity: Identity,
    /// The request id in logs.
    pub id: Option<RequestId>,
    pub query: Arc<Query>,
    pub database: String,
    pub policy: Option<String>,
    /// Creates the encoder of the results.
    pub new_encoder: EncoderFactory,
    /// Send every document at once instead of buffering (`chunked=true`).
    pub chunked: bool,
    /// The number of rows after which the response ends, counted over all statements.
    pub row_limit: Option<usize>,
    /// The request was a GET, so statements that change data get a warning, as in InfluxDB.
    pub read_only: bool,
    /// Collects scan statistics, if the client requested them.
    pub scan_stats: Option<Arc<ScanStats>>,
}

impl Authorizable for QueryRequest {
    type Rejection = Forbidden;

    fn check(&self) -> Result<(), Forbidden> {
        authorize(&self.identity, &self.query, &self.database)
    }
}

/// The components of a query service.
pub struct QueryServiceParts {
    pub engine: Arc<Engine>,
    /// Applies schema changes.
    pub changes: SchemaChanger,
    pub schema: Arc<dyn SchemaView>,
    pub reader: Arc<dyn ScanReader>,
    /// Writes the points of `INTO`.
    pub write: WriteService,
    pub statistics: Arc<Statistics>,
    pub diagnostics: Arc<Diagnostics>,
    pub statements: Arc<StatementRecorder>,
}

/// Executes queries.
#[derive(Clone)]
pub struct QueryService {
    pub(super) engine: Arc<Engine>,
    changes: SchemaChanger,
    pub(super) schema: Arc<dyn SchemaView>,
    pub(super) reader: Arc<dyn ScanReader>,
    pub(super) write: WriteService,
    pub(super) limits: QueryLimits,
    admission: AdmissionControl,
    pub(super) running: Arc<RunningQueries>,
    pub(super) shards: Arc<ShardIds>,
    pub(super) statistics: Arc<Statistics>,
    diagnostics: Arc<Diagnostics>,
    pub(super) statements: Arc<StatementRecorder>,
}

impl QueryService {
    #[must_use]
    pub fn new(parts: QueryServiceParts, limits: QueryLimits) -> Self {
        Self {
            engine: parts.engine,
            changes: parts.changes,
            schema: parts.schema,
            reader: parts.reader,
            write: parts.write,
            limits,
            admission: AdmissionControl::new(limits.max_concurrent, limits.timeout),
            running: Arc::default(),
            shards: Arc::default(),
            statistics: parts.statistics,
            diagnostics: parts.diagnostics,
            statements: parts.statements,
        }
    }

    /// The current number of requests.
    #[must_use]
    pub fn load(&self) -> QueryLoad {
        self.admission.load()
    }

    /// The number of requests that run, or wait for a permit or their client.
    #[must_use]
    pub fn request_count(&self) -> usize {
        self.running.count()
    }

    /// Frees memory by stopping the oldest read-only request, if it is at least `min_age` old. Returns its id.
    #[must_use]
    pub fn stop_oldest_read(&self, min_age: Duration) -> Option<u64> {
        self.running.stop_oldest_read(min_age)
    }

    /// While memory is low, a request that waits for its client does not make way for another one.
    pub fn set_memory_low(&self, is_low: bool) {
        self.admission.set_memory_low(is_low);
    }

    /// Runs a closure on a thread that may block. It counts towards the limit of concurrent queries.
    ///
    /// # Errors
    /// When admission or execution takes too long.
    pub async fn run_blocking<T: Send + 'static>(
        &self,
        run: impl FnOnce(&QueryService) -> Result<T, QueryError> + Send + 'static,
    ) -> Result<T, QueryError> {
        let permit = self.admission.admit().await?;
        let service = self.clone();
        let span = Span::current();
        let task = query_thread::spawn(move || {
            let result = span.in_scope(|| run(&service));
            drop(permit);
            result
        });
        task.await.unwrap_or(Err(QueryError::Killed))
    }

    /// Checks that this node's member state allows a duty.
    ///
    /// # Errors
    /// The state, with its cause and the next step.
    pub fn check_duty(&self, duty: Duty) -> Result<(), QueryError> {
        Ok(self.changes.check_duty(duty)?)
    }

    /// Executes a `SELECT` on the calling thread and passes its rows to `visit`.
    ///
    /// # Errors
    /// When the statement or `visit` fails.
    pub fn select(
        &self,
        select: &SelectStatement,
        identity: &Identity,
        database: &str,
        visit: &mut dyn FnMut(SeriesChunk) -> Result<(), QueryError>,
    ) -> Result<(), QueryError> {
        let context = self.context(database.to_string(), None, Arc::default());
        let statement = Statement::Select(Box::new(select.clone()));
        let permit = self.permit(identity, &statement, database)?;
        self.run_tracked(select, &context, |rows| {
            let (schema, reader) = (self.schema.as_ref(), self.reader.as_ref());
            let output = execute_select(select, schema, reader, &context)?;
            for chunk in output.with_row_counter(rows.clone()).chunks {
                permit.verify(&self.engine)?;
                visit(chunk?)?;
            }
            Ok(())
        })
    }

    /// Executes the `SELECT … INTO` statements of a continuous query and returns the number of points written. Runs on
    /// the calling thread, which must be allowed to block, and stops when `cancelled` is set.
    ///
    /// The statements share write batches, so their writes are unordered. Unlike other queries, they can still read
    /// points that have only just expired.
    ///
    /// # Errors
    /// When the statement fails.
    pub fn run_continuous(
        &self,
        selects: &[SelectStatement],
        database: &str,
        timeout: Option<Duration>,
        cancelled: &Arc<AtomicBool>,
    ) -> Result<usize, QueryError> {
        let deadline = timeout.map(|timeout| Instant::now() + timeout);
        let runtime = Handle::current();
        let mut writer = into::IntoWriter::new(self, &runtime, None);
        for select in selects {
            let context = QueryContext {
                deadline,
                scan_budget: Arc::new(ScanBudget::for_continuous_query()),
                ..self.context(database.to_string(), None, cancelled.clone())
            };
            self.run_tracked(select, &context, |rows| writer.add(select, &context, rows))?;
        }
        writer.finish()
    }

    /// Executes a `DELETE` on the calling thread.
    ///
    /// # Errors
    /// When the statement fails.
    pub fn delete(
        &self,
        delete: &DeleteSeries,
        identity: &Identity,
        database: String,
    ) -> Result<(), QueryError> {
        self.execute_change(&Statement::Delete(delete.clone()), identity, database)
    }

    /// Executes a `CREATE DATABASE` on the calling thread.
    ///
    /// # Errors
    /// When the statement fails.
    pub fn create_database(&self, name: String, identity: &Identity) -> Result<(), QueryError> {
        let statement = Statement::CreateDatabase(CreateDatabase { name, policy: None });
        self.execute_change(&statement, identity, String::new())
    }

    fn execute_change(
        &self,
        statement: &Statement,
        identity: &Identity,
        database: String,
    ) -> Result<(), QueryError> {
        self.refresh_privileges(identity, std::slice::from_ref(statement))?;
        let permit = self.permit(identity, statement, &database)?;
        let context = self.context(database, None, Arc::default());
        self.apply(statement, &permit, &context).map(drop)
    }

    /// Catches up with the cluster if a user's statements include a change. A lagging node may authorize reads with
    /// stale privileges, but it must not let a dropped user make cluster-wide changes.
    pub(super) fn refresh_privileges(
        &self,
        identity: &Identity,
        statements: &[Statement],
    ) -> Result<(), QueryError> {
        let is_change = |statement: &&Statement| {
            statement_kind(statement).executor == StatementExecutor::Change
        };
        let mut changes = statements.iter().filter(is_change).peekable();
        if identity.name().is_none() || changes.peek().is_none() {
            return Ok(());
        }
        if changes.all(|change| schema::creates_existing_database(change, &self.changes)) {
            // Without a majority these statements change nothing, so stale privileges do no harm.
            let _unavailable = self.changes.catch_up();
            return Ok(());
        }
        Ok(self.changes.catch_up_for_change()?)
    }

    /// Authorizes a statement that is about to run.
    pub(super) fn permit(
        &self,
        identity: &Identity,
        statement: &Statement,
        database: &str,
    ) -> Result<Permit, Forbidden> {
        if *identity == Identity::Server {
            return Ok(Permit::unpinned(Identity::Server));
        }
        self.engine
            .with_schema(|schema| Permit::issue(identity, statement, database, schema))
    }

    /// Executes an internal statement of the server on the calling thread and discards its result.
    ///
    /// # Errors
    /// When the statement fails.
    pub fn run_internal(&self, statement: &Statement) -> Result<(), QueryError> {
        match statement {
            Statement::Select(select) if select.target.is_some() => {
                let select = std::slice::from_ref(&**select);
                let written = self.run_continuous(select, "", None, &Arc::default());
                written.map(|_points| ())
            }
            other => self.execute_change(other, &Identity::Server, String::new()),
        }
    }

    /// Lists a `SELECT` as running while `run` executes it. `run` counts the rows.
    fn run_tracked<T>(
        &self,
        select: &SelectStatement,
        context: &QueryContext,
        run: impl FnOnce(&Arc<AtomicU64>) -> Result<T, QueryError>,
    ) -> Result<T, QueryError> {
        let query = Arc::new(Query {
            statements: vec![Statement::Select(Box::new(select.clone()))],
        });
        let cancelled = context.cancelled.clone();
        let guard = self.running.register(
            RunningText::InfluxQl(query.clone()),
            &context.database,
            None,
            cancelled,
        );
        let tracker = self
            .statements
            .begin(&query.statements[0], &context.database);
        let rows = Arc::new(AtomicU64::new(0));
        let result = tracker.span().in_scope(|| run(&rows));
        let error = result.as_ref().err().map(ToString::to_string);
        let (rows, bytes) = (rows.load(Ordering::Relaxed), context.scan_budget.bytes());
        tracker.end(rows, bytes, error.as_deref());
        drop(guard);
        result
    }

    /// Executes a statement that changes the schema or deletes points.
    pub(super) fn apply(
        &self,
        statement: &Statement,
        permit: &Permit,
        context: &QueryContext,
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        let schema_context = schema::SchemaContext {
            engine: &self.engine,
            changes: &self.changes.pinned(&permit.pins),
            shards: &self.shards,
            forward_ns: i64::try_from(self.limits.rename_forwarding.as_nanos()).unwrap_or(i64::MAX),
            accepts_unsigned: self.write.accepts_unsigned(),
        };
        schema::apply(statement, schema_context, context, &permit.identity)
    }

    /// The execution context of an internal statement.
    pub(super) fn context(
        &self,
        database: String,
        policy: Option<String>,
        cancelled: Arc<AtomicBool>,
    ) -> QueryContext {
        QueryContext {
            access: Arc::new(Identity::Server),
            database,
            policy,
            now_ns: self.engine.now_ns(),
            deadline: self.limits.timeout.map(|timeout| Instant::now() + timeout),
            max_memory_bytes: self.limits.memory_bytes_max,
            max_buckets: self.limits.buckets_max,
            cancelled,
            scan_budget: Arc::default(),
        }
    }
}

impl QueryService {
    /// Executes `KILL QUERY`.
    pub(super) fn kill(&self, statement: &Statement) -> Result<(), QueryError> {
        match statement {
            Statement::KillQuery { id, .. } if self.running.kill(*id) => Ok(()),
            Statement::KillQuery { id, .. } => {
                Err(QueryError::Invalid(format!("no such query id: {id}")))
            }
            other => Err(QueryError::wrong_executor(other)),
        }
    }

    /// Executes the `SHOW` statements about the server.
    pub(super) fn show(
        &self,
        statement: &Statement,
        identity: &Identity,
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        Ok(match statement {
            Statement::ShowQueries => self.running.show(identity),
            Statement::ShowDiagnostics { module } => self.diagnostics.show(module.as_deref()),
            Statement::ShowStats { module } => {
                let groups = collect(&self.statistics, &self.engine);
                let module = module.as_deref();
                let selected = groups
                    .iter()
                    .filter(|group| module.is_none_or(|module| group.name == module));
                selected.map(|group| group.to_chunk()).collect()
            }
            other => return schema::show(other, &self.engine, &self.shards, identity),
        })
    }
}

/// Returns true if the runtime supports `block_in_place`, which hands a thread's other tasks to another thread.
fn threads_may_block() -> bool {
    Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread
}

impl Service<QueryRequest> for QueryService {
    type Response = mpsc::Receiver<ResponseChunk>;
    type Error = StatementError;
    type Future =
        Pin<Box<dyn Future<Output = Result<mpsc::Receiver<ResponseChunk>, StatementError>> + Send>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), StatementError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: QueryRequest) -> Self::Future {
        let service = self.clone();
        let cancelled = Arc::new(AtomicBool::new(false));
        let guard = service.running.register(
            RunningText::InfluxQl(request.query.clone()),
            &request.database,
            request.identity.name(),
            cancelled.clone(),
        );
        let running = RunningQuery::new(request, cancelled, guard);
        Box::pin(async move {
            for statement in &running.request.query.statements {
                if statement_kind(statement).reads_points {
                    service.check_duty(Duty::ReadPoints)?;
                } else if reads_schema(statement) {
                    service.check_duty(Duty::ReadSchema)?;
                }
            }
            let permit = service.admission.admit().await?;
            service.statistics.queries_executed.add(1);
            let (sender, receiver) = mpsc::channel(MAX_PENDING_CHUNKS);
            if may_run_inline(&running.request.query) && threads_may_block() {
                // Waking another thread can take as long as the query itself, whether that thread then runs the query
                // or takes over this thread's other tasks.
                let mut response = None;
                if may_run_non_blocking(&running.request.query) {
                    response = run_inline(&service, &running, InlineBudget::NON_BLOCKING);
                }
                if response.is_none() {
                    let run = || run_inline(&service, &running, InlineBudget::BLOCKING);
                    response = tokio::task::block_in_place(run);
                }
                if let Some(response) = response {
                    // A new channel cannot be full. If no chunk is sent, the client gets an error.
                    let _sent =
                        response.map(|response| sender.try_send(ResponseChunk::Last(response)));
                    return Ok(receiver);
                }
            }
            let span = Span::current();
            query_thread::spawn(move || {
                let stream = ResultStream::new(
                    sender,
                    running.cancelled.clone(),
                    CLIENT_READ_TIMEOUT,
                    Some(permit),
                );
                span.in_scope(|| run(&service, &running, stream));
                drop(running);
            });
            Ok(receiver)
        })
    }
}
