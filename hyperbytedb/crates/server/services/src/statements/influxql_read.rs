//! InfluxQL as a request to the read service.

use std::sync::{Arc, OnceLock};

use auth::{
    Forbidden, Permit, RequestNames, authorize, authorize_statement, is_about_points,
    removes_something,
};
use change_log::{Actor, describe_refused, log_refusal};
use http_server::layers::RequestId;
use influxql::ast::{Query, Statement};
use query::encode::Encode;
use query::error::QueryError;
use query::kind::{StatementEffect, StatementExecutor, reads_schema, statement_kind};
use query::scan_stats::ScanStats;
use replication::Duty;
use storage::Engine;
use tokio::runtime::{Handle, RuntimeFlavor};

use super::admission::QueryPermit;
use super::error::StatementError;
use super::query_thread;
use super::request::{InlineBudget, may_run_inline, may_run_non_blocking, run, run_inline};
use super::response::ReadResponse;
use super::running::{RunningQueries, RunningText};
use super::service::QueryService;
use super::stack::{Read, ReadOrigin, RunningRead, SlotPools, SummaryUnit};
use super::stream::ResultStream;

/// Creates an empty encoder.
pub type EncoderFactory = Box<dyn Fn() -> Box<dyn Encode> + Send + Sync>;

/// A parsed request.
pub struct QueryRequest {
    pub actor: Actor,
    /// Resolves the names for authorization.
    pub engine: Arc<Engine>,
    /// The request id in logs.
    pub id: Option<RequestId>,
    pub query: Arc<Query>,
    pub database: String,
    pub policy: Option<String>,
    /// Creates the encoder of the results.
    pub new_encoder: EncoderFactory,
    /// Send documents promptly instead of waiting for a full buffer (`chunked=true`).
    pub chunked: bool,
    /// The number of rows after which the response ends, counted over all statements.
    pub row_limit: Option<usize>,
    /// The request was a GET, so statements that change data get a warning, as in InfluxDB.
    pub read_only: bool,
    /// The response does not wait for the result (`async=true`).
    pub is_async: bool,
    /// Collects scan statistics, if the client requested them.
    pub scan_stats: Option<Arc<ScanStats>>,
    /// Receives the error of the first statement that fails, of which the response has only the message.
    pub first_error: Option<Arc<OnceLock<QueryError>>>,
}

impl QueryRequest {
    pub(super) fn names(&self) -> RequestNames<'_> {
        RequestNames {
            database: &self.database,
            policy: self.policy.as_deref(),
            uses_mappings: true,
        }
    }

    /// Users may kill their own requests. Any other id needs an admin, so that nobody learns which ids exist.
    fn check_rights(&self, running: &RunningQueries) -> Result<(), Forbidden> {
        let identity = self.actor.identity();
        if identity.name().is_none() {
            return authorize(identity, &self.query, &self.database);
        }
        let mut statements = self.query.statements.iter();
        statements.try_for_each(|statement| match statement {
            Statement::KillQuery { id, .. } if running.belongs_to(*id, identity) => Ok(()),
            // As in InfluxDB 2.x, a token's missing right on points is an error of that statement, when it runs.
            _ if identity.token_id().is_some() && is_about_points(statement) => Ok(()),
            _ => match authorize_statement(identity, statement, &self.database) {
                Ok(()) => self.check_right_to_remove(statement),
                Err(refusal) => self.check_rights_on_buckets(statement, refusal),
            },
        })
    }

    /// A user who lacks this right gets status 403 as for any other privilege, so that a script notices.
    fn check_right_to_remove(&self, statement: &Statement) -> Result<(), Forbidden> {
        let identity = self.actor.identity();
        if identity.is_admin() || identity.token_id().is_some() || !removes_something(statement) {
            return Ok(());
        }
        self.engine
            .with_schema(|schema| Permit::issue(identity, statement, self.names(), schema))
            .map(drop)
    }

    /// Call it for a statement that does not run for lack of a right.
    pub(super) fn log_if_change_is_refused(&self, statement: &Statement) {
        if statement_kind(statement).executor == StatementExecutor::Change {
            let what = match self.database.as_str() {
                "" => describe_refused(statement),
                database => format!("{} db={database}", describe_refused(statement)),
            };
            log_refusal(&what, &self.actor, &self.engine);
        }
    }

    /// A statement that the privileges on its database names do not allow may be allowed on the buckets behind them.
    fn check_rights_on_buckets(
        &self,
        statement: &Statement,
        refusal: Forbidden,
    ) -> Result<(), Forbidden> {
        let identity = self.actor.identity();
        self.engine.with_schema(|schema| {
            match Permit::issue(identity, statement, self.names(), schema) {
                Ok(permit) if permit.scope.is_some() => Ok(()),
                // An account has no privileges, so only the permit knows which right it lacks.
                Err(on_buckets) if identity.is_token_or_account(schema) => Err(on_buckets),
                Err(on_buckets) if removes_something(statement) => Err(on_buckets),
                _ => Err(refusal),
            }
        })
    }
}

impl Read for QueryRequest {
    type Error = StatementError;
    type Slot = QueryPermit;

    const SUMMARY_UNIT: SummaryUnit = SummaryUnit::Statement;

    fn origin(&self) -> ReadOrigin<'_> {
        ReadOrigin {
            identity: self.actor.identity(),
            id: self.id.as_ref(),
            database: &self.database,
        }
    }

    fn text(&self) -> RunningText {
        RunningText::InfluxQl(self.query.clone())
    }

    fn authorize(&self, running: &RunningQueries) -> Result<(), Forbidden> {
        self.check_rights(running).inspect_err(|_| {
            for statement in &self.query.statements {
                self.log_if_change_is_refused(statement);
            }
        })
    }

    /// A change that is stopped would be left half done.
    fn outlasts_client(&self) -> bool {
        let mut effects = self
            .query
            .statements
            .iter()
            .map(|statement| statement_kind(statement).effect);
        self.is_async
            || effects
                .any(|effect| matches!(effect, StatementEffect::Changes | StatementEffect::Deletes))
    }

    /// `SHOW QUERIES` and `KILL QUERY` are needed most when all slots are taken.
    async fn reserve(&self, pools: &SlotPools) -> Result<Option<QueryPermit>, StatementError> {
        let mut statements = self.query.statements.iter();
        if statements.all(|statement| {
            matches!(
                statement,
                Statement::ShowQueries | Statement::KillQuery { .. }
            )
        }) {
            return Ok(None);
        }
        Ok(Some(pools.queries.admit_user(self.actor.identity()).await))
    }

    async fn execute(
        running: RunningRead<Self>,
        permit: Option<QueryPermit>,
        service: Arc<QueryService>,
    ) -> Result<ReadResponse, StatementError> {
        for statement in &running.request.query.statements {
            if statement_kind(statement).reads_points {
                service.check_duty(Duty::ReadPoints)?;
            } else if reads_schema(statement) {
                service.check_duty(Duty::ReadSchema)?;
            }
        }
        service.statistics.queries_executed.add(1);
        let is_async = running.request.is_async;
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
                return response.map(ReadResponse::Complete);
            }
        }
        let (stream, chunks) = ResultStream::open(&running, permit);
        let thread = query_thread::spawn_in_span(move || run(&service, &running, stream));
        if is_async {
            return Ok(ReadResponse::pending(chunks));
        }
        ReadResponse::started(chunks, thread, || StatementError::Panicked).await
    }
}

/// Returns true if the runtime supports `block_in_place`, which hands a thread's other tasks to another thread.
pub(super) fn threads_may_block() -> bool {
    Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread
}
