//! The execution of one request: runs its statements in order and encodes each result as it arrives.
//!
//! Waking another thread can take as long as a short query. A read-only request is therefore tried inline first: for a
//! millisecond or two on the runtime thread that received it, then for about twenty after that thread has handed off
//! its other tasks. A request that exceeds both budgets starts again on a query thread.
//!
//! As in InfluxDB, the error of a statement is part of a response with status 200. A client that disconnects cancels
//! its request.

use std::borrow::Cow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use auth::Permit;
use bytes::Bytes;
use influxql::ast::{MeasurementName, Query, Source, Statement};
use query::context::QueryContext;
use query::encode::{Encode, Message};
use query::error::QueryError;
use query::execute::execute_statement;
use query::kind::{Effect, Executor, kind_of};
use query::output::{SeriesChunk, StatementOutput};
use query::scan_budget::ScanBudget;
use storage::long_work;

use super::into;
use super::names::{check_target, complete_names};
use super::running::RunningGuard;
use super::service::{QueryRequest, QueryService};
use super::stream::{CHUNK_BYTES, ResultStream};
use super::users;

/// The limits of a request that is executed inline, on the thread that received it.
pub struct InlineBudget {
    /// The number of rows to read. Aggregates may read more.
    rows_max: u64,
    /// The size of the response in bytes.
    bytes_max: usize,
}

impl InlineBudget {
    /// One or two milliseconds, since other tasks of the thread may wait that long.
    pub const AT_ONCE: InlineBudget = InlineBudget {
        rows_max: 6_000,
        bytes_max: 256 << 10,
    };
    /// About twenty milliseconds.
    pub const BLOCKING: InlineBudget = InlineBudget {
        rows_max: 50_000,
        bytes_max: 1 << 20,
    };
}

/// The number of rows that are encoded between two checks for a full chunk. This keeps chunks at a similar size and
/// avoids copies of a growing buffer.
const SLICE_ROWS: usize = 256;

/// A request in the list of running queries.
pub struct RunningQuery {
    pub request: QueryRequest,
    /// Set to stop the request.
    pub cancelled: Arc<AtomicBool>,
    _registered: RunningGuard,
}

impl RunningQuery {
    /// Lists the request until the returned value is dropped.
    pub fn new(
        request: QueryRequest,
        cancelled: Arc<AtomicBool>,
        registered: RunningGuard,
    ) -> Self {
        Self {
            request,
            cancelled,
            _registered: registered,
        }
    }
}

/// The state of one request during its execution.
struct Execution<'a> {
    service: &'a QueryService,
    request: &'a QueryRequest,
    /// The permit of the current statement.
    permit: Permit,
    encoder: Box<dyn Encode>,
    stream: ResultStream,
    answered: Answered,
    /// The limit of rows while the request is tried inline; `None` for no limit.
    rows_max: Option<u64>,
}

/// The outcome of a statement.
#[derive(Default)]
struct Answered {
    rows: u64,
    /// The error that ended the result early.
    error: Option<String>,
}

/// The request exceeded its inline budget and was abandoned.
struct TooLong;

/// Executes a request and sends the response in chunks.
pub fn run(service: &QueryService, running: &RunningQuery, stream: ResultStream) {
    let mut execution = Execution::new(service, &running.request, stream, None);
    // The request has no budget that it could exceed.
    let _long = execution.statements();
    execution.stream.finish();
}

/// Returns true if a request may be executed by [`run_inline`]. It must be read-only, so that it can be abandoned and
/// restarted.
pub fn may_run_inline(query: &Query) -> bool {
    let mut statements = query.statements.iter();
    statements.all(|statement| kind_of(statement).effect == Effect::Reads)
}

/// Returns true if an inline request may use [`InlineBudget::AT_ONCE`]. It must have a single statement about a single
/// measurement, so that it needs few scans.
pub fn may_run_at_once(query: &Query) -> bool {
    match query.statements.as_slice() {
        [Statement::Select(select)] => match select.sources.as_slice() {
            [Source::Measurement(measurement)] => {
                matches!(measurement.name, MeasurementName::Name(_))
            }
            _ => false,
        },
        [_show] => true,
        _ => false,
    }
}

/// Executes a request within a budget and returns the whole response, or `None` if it exceeds the budget. If the
/// request panics, the response is empty, which no valid response is.
pub fn run_inline(
    service: &QueryService,
    running: &RunningQuery,
    budget: InlineBudget,
) -> Option<Option<Bytes>> {
    // Statements that are abandoned get their own span in a trace.
    let _inline = tracing::debug_span!("short").entered();
    let stream = ResultStream::collecting(budget.bytes_max, running.cancelled.clone());
    let mut execution = Execution::new(service, &running.request, stream, Some(budget.rows_max));
    let done = catch_unwind(AssertUnwindSafe(|| execution.statements().is_ok()));
    match done {
        Ok(true) => Some(Some(Bytes::from(std::mem::take(
            &mut execution.stream.buffer,
        )))),
        Ok(false) => None,
        Err(_panic) => Some(None),
    }
}

impl<'a> Execution<'a> {
    fn new(
        service: &'a QueryService,
        request: &'a QueryRequest,
        stream: ResultStream,
        rows_max: Option<u64>,
    ) -> Self {
        Self {
            service,
            request,
            permit: Permit::unpinned(request.identity.clone()),
            encoder: (request.encoder)(),
            stream,
            answered: Answered::default(),
            rows_max,
        }
    }

    fn statements(&mut self) -> Result<(), TooLong> {
        let statistics = &self.service.statistics;
        let began = Instant::now();
        let request = self.request;
        if let Some(cost) = &request.cost {
            cost.clear();
        }
        let mut failed = false;
        for (id, statement) in request.query.statements.iter().enumerate() {
            if failed {
                self.begin(id, None, &[]);
                self.end(Some("not executed"));
                continue;
            }
            failed = !self.statement(id, statement)?;
        }
        let nanos = u64::try_from(began.elapsed().as_nanos()).unwrap_or(u64::MAX);
        statistics.query_duration.add(nanos);
        statistics.queries_finished.add(1);
        self.encoder.finish(&mut self.stream.buffer);
        Ok(())
    }

    fn context(&self) -> QueryContext {
        let (database, policy) = (self.request.database.clone(), self.request.policy.clone());
        let cancelled = self.stream.cancelled.clone();
        QueryContext {
            asker: Arc::new(self.permit.identity.clone()),
            scan_budget: Arc::new(
                ScanBudget::new(self.rows_max).counted(self.request.cost.clone()),
            ),
            ..self.service.context(database, policy, cancelled)
        }
    }

    /// Executes one statement. Returns false if it failed before its first row, in which case InfluxDB skips the
    /// remaining statements.
    fn statement(&mut self, id: usize, statement: &Statement) -> Result<bool, TooLong> {
        let authorized = self.authorize(id, statement);
        let context = self.context();
        let watched = self.service.statements.begin(statement, &context.database);
        let watched = watched.of(self.request.id.as_ref());
        let executed = authorized.and_then(|()| {
            let executed = watched
                .span()
                .in_scope(|| self.execute(id, statement, &context));
            // An error may describe another database that has taken the name.
            executed.or_else(|error| self.permit.verify(&self.service.engine).and(Err(error)))
        });
        let mut answered = std::mem::take(&mut self.answered);
        if context.scan_budget.is_too_much() {
            return Err(TooLong);
        }
        if let Err(error) = &executed {
            if let (0, QueryError::Unavailable(reason)) = (id, error) {
                self.stream.refuse(reason);
            }
            let error = error.to_string();
            self.begin(id, None, &[]);
            self.end(Some(&error));
            answered.error = Some(error);
        }
        watched.end(
            answered.rows,
            context.scan_budget.bytes(),
            answered.error.as_deref(),
        );
        Ok(executed.is_ok())
    }

    /// Authorizes a statement that is about to run. Admins, and the client that creates the first one, are checked only
    /// once: as in InfluxDB, a request may drop its own user and create it anew.
    fn authorize(&mut self, id: usize, statement: &Statement) -> Result<(), QueryError> {
        let identity = &self.permit.identity;
        if id == 0 {
            self.service
                .refresh_privileges(identity, &self.request.query.statements)?;
        }
        if id == 0 || identity.name().is_some() && !identity.is_admin() {
            self.permit = self
                .service
                .permit(identity, statement, &self.request.database)?;
        }
        Ok(())
    }

    fn execute(
        &mut self,
        id: usize,
        statement: &Statement,
        context: &QueryContext,
    ) -> Result<(), QueryError> {
        let service = self.service;
        context.check()?;
        let completed = self.completed(statement, context)?;
        let statement = completed.as_ref();
        let messages = &self.messages(statement);
        let identity = &self.permit.identity;
        let output = match kind_of(statement).executor {
            Executor::Change => {
                StatementOutput::Series(service.apply(statement, &self.permit, context)?)
            }
            Executor::Kill => {
                service.kill(statement)?;
                StatementOutput::Series(Vec::new())
            }
            Executor::Server => StatementOutput::Series(service.show(statement, identity)?),
            Executor::Query => match statement {
                Statement::Select(select) if select.target.is_some() => {
                    into::answer(into::store(service, select, &self.permit, context)?)
                }
                _ => {
                    let (schema, reader) = (service.schema.as_ref(), service.reader.as_ref());
                    execute_statement(statement, schema, reader, context)?
                }
            },
        };
        let selected = matches!(
            statement,
            Statement::Select(_) | Statement::ShowSeries(_) | Statement::ShowFieldKeys(_)
        );
        self.answer(id, output, messages, !selected, &context.scan_budget);
        Ok(())
    }

    /// Encodes the output of a statement. `whole` keeps its rows in a single chunk.
    fn answer(
        &mut self,
        id: usize,
        output: StatementOutput<'_>,
        messages: &[Message],
        whole: bool,
        budget: &ScanBudget,
    ) {
        self.begin(id, output.timezone(), messages);
        if whole {
            self.encoder.keep_whole();
        }
        let mut error = None;
        for chunk in output.into_chunks() {
            long_work::yield_if_due();
            match self.permit.verify(&self.service.engine).and(chunk) {
                Ok(chunk) => {
                    self.answered.rows += chunk.rows() as u64;
                    self.encode(&chunk);
                    budget.add_wait(self.stream.take_waited());
                    if self.stream.is_full() {
                        return budget.give_up();
                    }
                }
                Err(failure) => {
                    error = Some(failure.to_string());
                    break;
                }
            }
        }
        self.end(error.as_deref());
        self.answered.error = error;
    }

    /// Encodes rows and sends them once there are enough.
    fn encode(&mut self, chunk: &SeriesChunk) {
        let (rows_max, bytes_min) = match self.request.chunked {
            true => (usize::MAX, 0),
            false => (SLICE_ROWS, CHUNK_BYTES),
        };
        let mut hand_on = |slice: &SeriesChunk| {
            self.encoder.chunk(slice, &mut self.stream.buffer);
            self.stream.send_if(self.stream.buffer.len() > bytes_min);
        };
        if chunk.rows() <= rows_max {
            return hand_on(chunk);
        }
        for from in (0..chunk.rows()).step_by(rows_max) {
            hand_on(&chunk.slice(from, rows_max.min(chunk.rows() - from)));
        }
    }

    fn begin(&mut self, id: usize, timezone: Option<chrono_tz::Tz>, messages: &[Message]) {
        self.encoder
            .begin_statement(id, timezone, messages, &mut self.stream.buffer);
    }

    fn end(&mut self, error: Option<&str>) {
        self.encoder.end_statement(error, &mut self.stream.buffer);
        self.stream.send_if(self.request.chunked);
    }

    /// Qualifies the names in a `SELECT … INTO`, as InfluxDB does before it executes one; other statements are returned
    /// unchanged.
    fn completed<'s>(
        &self,
        statement: &'s Statement,
        context: &QueryContext,
    ) -> Result<Cow<'s, Statement>, QueryError> {
        match statement {
            Statement::Select(select) if select.target.is_some() => {
                let mut select = select.clone();
                let policy = context.policy.as_deref();
                self.service.engine.with_schema(|schema| {
                    complete_names(&mut select, &context.database, policy, schema)?;
                    check_target(&mut select, schema, context.now_ns)
                })?;
                Ok(Cow::Owned(Statement::Select(select)))
            }
            other => Ok(Cow::Borrowed(other)),
        }
    }

    /// The warnings about a statement that is about to run.
    fn messages(&self, statement: &Statement) -> Vec<Message> {
        let mut warnings = Vec::new();
        // As in InfluxDB.
        if self.request.read_only && kind_of(statement).effect == Effect::Changes {
            warnings.push(format!(
                "deprecated use of '{statement}' in a read only context, please use a POST request instead"
            ));
        }
        if let Statement::DropUser { name } = statement {
            warnings.extend(users::drop_warning(name, &self.service.engine));
        }
        let messages = warnings.into_iter().map(|text| Message {
            level: "warning".to_string(),
            text,
        });
        messages.collect()
    }
}
