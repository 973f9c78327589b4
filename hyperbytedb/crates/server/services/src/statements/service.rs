//! The query service: executes single InfluxQL statements, for the read service and for the server itself.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use auth::{Forbidden, Identity, Permit, RequestNames};
use change_log::Actor;
use influxql::ast::{Query, SelectStatement, Statement};
use query::context::QueryContext;
use query::error::QueryError;
use query::execute::execute_select;
use query::kind::{StatementExecutor, statement_kind};
use query::output::SeriesChunk;
use query::read::DirectReader;
use query::schema::{EngineSchema, SchemaView};
use replication::{Duty, SchemaChanger};
use storage::Engine;

use super::admission::AdmissionControl;
use super::delete;
use super::into;
use super::query_thread;
use super::running::{RunningQueries, RunningText};
use super::schema;
use super::stack::{Read, RunningRead};
use crate::monitor::metrics::QueryLoad;
use crate::monitor::{Diagnostics, Statistics, collect};
use crate::statement_summary::StatementRecorder;
use crate::write::WriteService;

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

/// The components of a query service.
pub struct QueryServiceParts {
    pub engine: Arc<Engine>,
    /// Applies schema changes.
    pub changes: SchemaChanger,
    pub schema: Arc<dyn SchemaView>,
    pub reader: Arc<DirectReader>,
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
    pub(super) changes: SchemaChanger,
    pub(super) schema: Arc<dyn SchemaView>,
    pub(super) reader: Arc<DirectReader>,
    pub(super) write: WriteService,
    pub(super) limits: QueryLimits,
    pub(super) admission: AdmissionControl,
    pub(super) running: Arc<RunningQueries>,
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
        let task = query_thread::spawn_in_span(move || {
            let result = run(&service);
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
    pub(crate) fn select(
        &self,
        select: &SelectStatement,
        running: &RunningRead<impl Read>,
        context: &QueryContext,
        visit: &mut dyn FnMut(SeriesChunk) -> Result<(), QueryError>,
    ) -> Result<(), QueryError> {
        let origin = running.request.origin();
        let statement = Statement::Select(Box::new(select.clone()));
        let permit = self.permit(origin.identity, &statement, real_names(origin.database))?;
        running.list_as(RunningText::InfluxQl(Arc::new(Query {
            statements: vec![statement.clone()],
        })));
        running.select_statement(&statement, context, |rows| {
            let schema = self.schema_for(&permit);
            let reader = self.reader.as_ref();
            // A scope names the policy in full, so that a change of the default cannot redirect the read.
            let select = match permit.scope.as_ref().map(|scope| scope.to_run(&statement)) {
                Some(Statement::Select(scoped)) => &**scoped,
                _ => select,
            };
            let output = execute_select(select, schema.as_ref(), reader, context)?;
            for chunk in output.with_row_counter(rows.clone()).chunks {
                permit.verify(&self.engine)?;
                visit(chunk?)?;
            }
            Ok(())
        })
    }

    /// Authorizes and executes a statement that changes the schema or deletes points, on the calling thread. Its names
    /// are those of real databases and policies.
    ///
    /// # Errors
    /// When the statement fails.
    pub fn execute_change(
        &self,
        statement: &Statement,
        actor: &Actor,
        database: String,
    ) -> Result<(), QueryError> {
        let identity = actor.identity();
        self.refresh_privileges(identity, std::slice::from_ref(statement))?;
        let permit = self.permit(identity, statement, real_names(&database))?;
        let context = self.context(database, None, Arc::default());
        self.apply(statement, &permit, actor, &context).map(drop)
    }

    /// Catches up with the cluster if a user's statements include a change. A lagging node may authorize reads with
    /// stale privileges, but it must not let a dropped user or a replaced password make cluster-wide changes.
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
        } else {
            self.changes.catch_up_for_change()?;
        }
        Ok(identity.check_password(&self.engine)?)
    }

    /// Authorizes a statement that is about to run.
    pub(super) fn permit(
        &self,
        identity: &Identity,
        statement: &Statement,
        names: RequestNames<'_>,
    ) -> Result<Permit, Forbidden> {
        self.engine.with_schema(|schema| match statement {
            // `kill` itself checks whose request it is.
            Statement::KillQuery { .. } if identity.name().is_some() => {
                Ok(Permit::unpinned(identity.refreshed(schema)))
            }
            _ => Permit::issue(identity, statement, names, schema),
        })
    }

    /// The part of the schema that a statement may see.
    pub(super) fn schema_for(&self, permit: &Permit) -> Arc<dyn SchemaView> {
        match &permit.scope {
            Some(scope) => Arc::new(EngineSchema::restricted(
                self.engine.clone(),
                scope.visible.clone(),
            )),
            None => self.schema.clone(),
        }
    }

    /// Executes an internal statement of the server on the calling thread and discards its result.
    ///
    /// # Errors
    /// When the statement fails.
    pub fn run_internal(&self, statement: &Statement) -> Result<(), QueryError> {
        match statement {
            Statement::Select(select) if select.target.is_some() => {
                let context = QueryContext {
                    deadline: None,
                    ..self.context(String::new(), None, Arc::default())
                };
                into::store(self, select, &Permit::unpinned(Identity::Server), &context).map(drop)
            }
            other => self.execute_change(other, &Actor::Node, String::new()),
        }
    }

    /// Executes a statement that changes the schema or deletes points.
    pub(super) fn apply(
        &self,
        statement: &Statement,
        permit: &Permit,
        actor: &Actor,
        context: &QueryContext,
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        let schema_context = schema::SchemaContext {
            engine: &self.engine,
            schema_view: self.schema.as_ref(),
            changes: &self.changes.pinned(&permit.pins),
            actor,
            forward_ns: i64::try_from(self.limits.rename_forwarding.as_nanos()).unwrap_or(i64::MAX),
            accepts_unsigned: self.write.accepts_unsigned(),
        };
        if !matches!(statement, Statement::Delete(_) | Statement::DropSeries(_)) {
            return schema::apply(statement, schema_context, context, &permit.identity);
        }
        delete::execute(statement, permit, schema_context, context)?;
        Ok(Vec::new())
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
    pub(super) fn kill(&self, statement: &Statement, user: &Identity) -> Result<(), QueryError> {
        match statement {
            Statement::KillQuery { id, .. } if self.running.kill(*id, user) => Ok(()),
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
            other => return schema::show(other, &self.engine, identity),
        })
    }
}

/// The names of a request that has resolved its mappings already, or cannot use any.
fn real_names(database: &str) -> RequestNames<'_> {
    RequestNames {
        database,
        policy: None,
        uses_mappings: false,
    }
}
