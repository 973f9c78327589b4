//! The execution of one request: runs its statements in order and encodes each result as it arrives.
//!
//! Waking another thread can take as long as a short query, so a read-only request is first tried inline, on the
//! runtime thread that received it. The first attempt may take a millisecond or two. Before the second attempt, which
//! may take about 20 ms, the thread hands off its other tasks. A request that exceeds both budgets is restarted on a
//! query thread.
//!
//! As in InfluxDB, the error of a statement is part of a response with status 200. CSV has no place for it, so
//! there the whole response fails.

use std::borrow::Cow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use auth::{Identity, Permit};
use bytes::Bytes;
use influxql::ast::{MeasurementName, Query, Source, Statement};
use points::excerpt::{MAX_MESSAGE_BYTES, excerpt};
use query::context::QueryContext;
use query::encode::{Encode, ResultMessage, csv};
use query::error::{ConflictKind, QueryError};
use query::execute::execute_statement;
use query::kind::{StatementEffect, StatementExecutor, statement_kind};
use query::output::{SeriesChunk, StatementOutput};
use query::scan_budget::ScanBudget;
use query::slices::{SliceLimit, Sliceable};
use storage::{Schema, long_work};

use super::earlier_writes::EarlierWrites;
use super::error::StatementError;
use super::influxql_read::QueryRequest;
use super::into;
use super::mapped_names::check_removal;
use super::names::{check_target, qualify_names};
use super::row_limit::RowLimit;
use super::service::QueryService;
use super::stack::RunningRead;
use super::stream::{CHUNK_BYTES, ResultStream};
use super::warnings;
use crate::statement_summary::StatementText;

/// The limits of a request that is executed inline, on the thread that received it.
pub struct InlineBudget {
    /// The maximum number of rows to read, and to expect in a result with one value. Aggregates may read more. A scan that
    /// would exceed it is refused before it starts, so nothing is lost.
    pub max_rows: u64,
    /// The maximum size of the response in bytes. Exceeding it wastes the attempt, so it has room for `max_rows` rows of
    /// ordinary length.
    pub max_bytes: usize,
    /// Ends a statement that computes for long on few rows. While it runs inline, its connection cannot notice that the
    /// client has left. This is far above the usual time, so that a busy machine does not restart ordinary statements.
    pub max_time: Duration,
}

impl InlineBudget {
    /// One or two milliseconds, an acceptable delay for the thread's other tasks.
    pub const NON_BLOCKING: InlineBudget = InlineBudget {
        max_rows: 6_000,
        max_bytes: 256 << 10,
        max_time: Duration::from_millis(20),
    };
    /// About twenty milliseconds.
    pub const BLOCKING: InlineBudget = InlineBudget {
        max_rows: 50_000,
        max_bytes: 4 << 20,
        max_time: Duration::from_millis(100),
    };
    /// Each row of Flux repeats its range and its tags.
    pub const FLUX: InlineBudget = InlineBudget {
        max_rows: 25_000,
        ..Self::BLOCKING
    };

    /// The budget of an attempt with one statement, which begins now.
    pub fn scan_budget(&self) -> ScanBudget {
        let deadline = Instant::now() + self.max_time;
        ScanBudget::new(Some(self.max_rows)).with_inline_deadline(Some(deadline))
    }
}

/// The rows that are encoded between two checks for a full chunk. This keeps chunks at a similar size and avoids copies of
/// a growing buffer.
const ENCODED_SLICE: SliceLimit = SliceLimit {
    max_rows: 256,
    ..SliceLimit::bytes(1 << 20)
};

/// With `chunked=true`, a document of up to this size is sent whole. That is enough for the default of 10,000 rows, if
/// they have up to 100 bytes each.
const MAX_WHOLE_DOCUMENT_BYTES: usize = 1 << 20;

/// The state of one request during its execution.
struct RequestExecution<'a> {
    service: &'a QueryService,
    running: &'a RunningRead<QueryRequest>,
    request: &'a QueryRequest,
    /// The permit of the current statement.
    permit: Permit,
    encoder: Box<dyn Encode>,
    stream: ResultStream,
    outcome: StatementOutcome,
    /// The number of rows that may be read and the deadline, while the request is tried inline.
    inline_limits: Option<(u64, Instant)>,
    row_limit: RowLimit,
    /// What the wait of the current statement has found.
    earlier_writes: EarlierWrites,
    /// What the wait of the latest copy with a warning has found.
    unconfirmed_copy: EarlierWrites,
    /// The error that fails the whole response.
    failure: Option<StatementError>,
}

/// The outcome of a statement.
#[derive(Default)]
struct StatementOutcome {
    rows: u64,
    /// The error that ended the result early.
    error: Option<QueryError>,
}

/// The error of a statement, with the message that its client gets.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
struct StatementFailure {
    error: QueryError,
    message: String,
}

/// The request exceeded its inline budget and was abandoned.
struct BudgetExceeded;

/// Executes a request and sends the response in chunks.
///
/// # Errors
/// When the response as a whole fails. It then lacks its last chunk.
pub fn run(
    service: &QueryService,
    running: &RunningRead<QueryRequest>,
    stream: ResultStream,
) -> Result<(), StatementError> {
    let mut execution = RequestExecution::new(service, running, stream, None);
    // The request has no budget that it could exceed.
    let _within_budget = execution.run_statements();
    let stream = &mut execution.stream;
    let Some(failure) = execution.failure else {
        stream.finish();
        return Ok(());
    };
    if stream.has_started() {
        let reason = failure.to_string();
        stream.buffer.push(b'\n');
        csv::write_error(&reason, &mut stream.buffer);
        stream.break_off(&reason);
    }
    Err(failure)
}

/// Returns true if a request may be executed by [`run_inline`]. It must be read-only, so that it can be abandoned and
/// restarted.
pub fn may_run_inline(query: &Query) -> bool {
    let mut statements = query.statements.iter();
    statements.all(|statement| statement_kind(statement).effect == StatementEffect::Reads)
}

/// Returns true if an inline request may use [`InlineBudget::NON_BLOCKING`]. It must be a single statement on a single
/// measurement, so that it needs few scans.
pub fn may_run_non_blocking(query: &Query) -> bool {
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

/// Executes a request within a budget and returns the complete response, or `None` if it exceeds the budget.
pub fn run_inline(
    service: &QueryService,
    running: &RunningRead<QueryRequest>,
    budget: InlineBudget,
) -> Option<Result<Bytes, StatementError>> {
    // A separate span sets the statements of an abandoned attempt apart in a trace.
    let _inline = tracing::debug_span!("short").entered();
    let stream = ResultStream::buffered(budget.max_bytes, running.cancelled.clone());
    let limits = (budget.max_rows, Instant::now() + budget.max_time);
    let mut execution = RequestExecution::new(service, running, stream, Some(limits));
    match catch_unwind(AssertUnwindSafe(|| execution.run_statements())) {
        Ok(Ok(())) => Some(
            execution
                .failure
                .map_or(Ok(execution.stream.buffer.into()), Err),
        ),
        Ok(Err(BudgetExceeded)) => None,
        Err(_panic) => Some(Err(StatementError::Panicked)),
    }
}

/// Returns true for an error in the statement itself, which would recur.
fn is_ordinary(error: &QueryError) -> bool {
    !matches!(
        error,
        QueryError::Timeout
            | QueryError::Killed
            | QueryError::MemoryLimit { .. }
            | QueryError::Unavailable(_)
            | QueryError::Internal(_)
    )
}

impl<'a> RequestExecution<'a> {
    fn new(
        service: &'a QueryService,
        running: &'a RunningRead<QueryRequest>,
        stream: ResultStream,
        inline_limits: Option<(u64, Instant)>,
    ) -> Self {
        let request = &running.request;
        Self {
            service,
            running,
            request,
            permit: Permit::unpinned(request.actor.identity().clone()),
            encoder: (request.new_encoder)(),
            stream,
            outcome: StatementOutcome::default(),
            inline_limits,
            row_limit: RowLimit::new(request.row_limit),
            earlier_writes: EarlierWrites::default(),
            unconfirmed_copy: EarlierWrites::default(),
            failure: None,
        }
    }

    fn run_statements(&mut self) -> Result<(), BudgetExceeded> {
        let statistics = &self.service.statistics;
        let started = Instant::now();
        let request = self.request;
        if let Some(cost) = &request.scan_stats {
            cost.clear();
        }
        let mut failed = false;
        for (id, statement) in request.query.statements.iter().enumerate() {
            if self.row_limit.is_reached() || failed && self.failure.is_some() {
                break;
            }
            if failed {
                self.begin_statement(id, None, &[]);
                self.end_statement(Some("not executed"));
                continue;
            }
            failed = !self.run_statement(id, statement)?;
        }
        let nanos = u64::try_from(started.elapsed().as_nanos()).unwrap_or(u64::MAX);
        statistics.query_duration_ns.add(nanos);
        statistics.queries_finished.add(1);
        self.encoder.finish(&mut self.stream.buffer);
        self.stream.send_pieces(self.encoder.take_pieces());
        Ok(())
    }

    fn context(&self) -> QueryContext {
        let (max_rows, deadline) = self.inline_limits.unzip();
        let budget = ScanBudget::new(max_rows).with_inline_deadline(deadline);
        // A scope has already hidden what may not be seen, and shows the rest under names that rights do not know.
        let access = match self.permit.scope {
            Some(_) => Identity::Server,
            None => self.permit.identity.clone(),
        };
        QueryContext {
            access: Arc::new(access),
            policy: self.request.policy.clone(),
            scan_budget: Arc::new(budget.with_stats(self.request.scan_stats.clone())),
            ..self.running.context(self.service)
        }
    }

    /// Executes one statement. Returns false if it failed before its first row, in which case InfluxDB skips the
    /// remaining statements.
    fn run_statement(&mut self, id: usize, statement: &Statement) -> Result<bool, BudgetExceeded> {
        let authorized = self.authorize(id, statement);
        let context = self.context();
        let running = self.running;
        let mut has_result = false;

        let result = running.statement(StatementText::InfluxQl(statement), &context, |report| {
            let result = authorized.and_then(|()| {
                let result = self.execute(id, statement, &context);
                // Verify the permit first: if the database name was reused, the error may describe the new database.
                result.or_else(|error| self.permit.verify(&self.service.engine).and(Err(error)))
            });

            let outcome = std::mem::take(&mut self.outcome);
            has_result = result.is_ok();
            report.rows = outcome.rows;
            result.err().or(outcome.error).map_or(Ok(()), |error| {
                let message = self.error_message(&error);
                Err(StatementFailure { error, message })
            })
        });

        if context.scan_budget.is_exceeded() {
            return Err(BudgetExceeded);
        }
        let Err(StatementFailure { error, message }) = result else {
            return Ok(true);
        };

        if let Some(first_error) = &self.request.first_error {
            first_error.get_or_init(|| error.clone());
        }
        match &error {
            // The result already ends with the error.
            _ if has_result => {}
            QueryError::Unavailable(_) if id == 0 && self.inline_limits.is_none() => {
                self.failure = Some(error.clone().into());
            }
            _ => {
                self.begin_statement(id, None, &[]);
                self.end_statement(Some(&message));
            }
        }

        // Skipping the rest of a script that revokes would leave more rights in place.
        let right_remains = matches!(error, QueryError::Conflict(ConflictKind::RightRemains, _));
        if !self.encoder.shows_errors() {
            // The response would otherwise look complete.
            self.failure = Some(if is_ordinary(&error) {
                StatementError::Invalid(message)
            } else {
                QueryError::Unavailable(message).into()
            });
        }
        Ok(right_remains || has_result && self.failure.is_none())
    }

    fn error_message(&self, error: &QueryError) -> String {
        let running = &self.service.running;
        let message = running.error_message(error, &self.stream.cancelled);
        excerpt(message, MAX_MESSAGE_BYTES)
    }

    /// Authorizes a statement that is about to run. Admins, and a client that creates the first admin, are checked only
    /// once per request. As in InfluxDB, a request may therefore drop its own user and recreate it.
    fn authorize(&mut self, id: usize, statement: &Statement) -> Result<(), QueryError> {
        let identity = &self.permit.identity;
        if id == 0 {
            self.service
                .refresh_privileges(identity, &self.request.query.statements)?;
        }
        let names = self.request.names();
        self.permit = if id == 0 || identity.name().is_some() && !identity.is_admin() {
            self.service
                .permit(identity, statement, names)
                .inspect_err(|_| self.request.log_if_change_is_refused(statement))?
        } else {
            let issue =
                |schema: &Schema| Permit::unchecked(identity.clone(), statement, names, schema);
            self.service.engine.with_schema(issue)?
        };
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

        // Before planning, because these writes may bring new measurements and fields.
        let cluster = service.changes.cluster();
        let slot = self.stream.permit();
        self.earlier_writes =
            EarlierWrites::wait(statement, &self.earlier_writes, cluster, slot, context)?;
        if self.earlier_writes.warning().is_some() {
            self.unconfirmed_copy = self.earlier_writes.clone();
        }

        let schema = service.schema_for(&self.permit);
        let scope = self.permit.scope.clone();
        let statement = scope
            .as_ref()
            .map_or(statement, |scope| scope.to_run(statement));
        let qualified = self.qualify_statement(statement, context)?;
        let statement = qualified.as_ref();

        let mut warnings = self.warnings(statement);
        let identity = &self.permit.identity;
        let output = match statement_kind(statement).executor {
            StatementExecutor::Change => {
                service
                    .engine
                    .with_schema(|schema| check_removal(statement, context, schema))?;
                self.unconfirmed_copy
                    .check_removal(statement, &service.engine)?;
                let actor = &self.request.actor;
                StatementOutput::Series(service.apply(statement, &self.permit, actor, context)?)
            }
            StatementExecutor::Kill => {
                service.kill(statement, identity)?;
                StatementOutput::Series(Vec::new())
            }
            StatementExecutor::Server => {
                StatementOutput::Series(service.show(statement, identity)?)
            }
            StatementExecutor::Query => match statement {
                Statement::Select(select) if select.target.is_some() => {
                    let stored = into::store(service, select, &self.permit, context)?;
                    self.earlier_writes.check_copy(stored.points)?;
                    warnings.extend(stored.warning);
                    into::written_count_output(stored.points)
                }
                _ => {
                    execute_statement(statement, schema.as_ref(), service.reader.as_ref(), context)?
                }
            },
        };

        let is_splittable = matches!(
            statement,
            Statement::Select(_) | Statement::ShowSeries(_) | Statement::ShowFieldKeys(_)
        );
        self.encode_output(id, output, warnings, !is_splittable, &context.scan_budget);
        Ok(())
    }

    /// Encodes the output of a statement. `single_chunk` keeps its rows in a single chunk.
    fn encode_output(
        &mut self,
        id: usize,
        output: StatementOutput<'_>,
        warnings: Vec<String>,
        single_chunk: bool,
        budget: &ScanBudget,
    ) {
        let messages: Vec<ResultMessage> = warnings
            .into_iter()
            .map(|text| ResultMessage {
                level: "warning".to_string(),
                text,
            })
            .collect();
        self.begin_statement(id, output.timezone(), &messages);
        if single_chunk {
            self.encoder.disable_chunking();
        }

        let mut error = None;
        for chunk in output.into_chunks() {
            long_work::yield_if_due();
            match self.permit.verify(&self.service.engine).and(chunk) {
                Ok(_) if self.stream.is_abandoned() => {
                    error = Some(QueryError::Killed);
                    break;
                }
                Ok(chunk) => {
                    if let Some(chunk) = self.row_limit.admit(chunk) {
                        self.outcome.rows += chunk.rows() as u64;
                        self.encode(chunk);
                    }
                    budget.add_wait(self.stream.take_wait_time());
                    if self.exceeds_inline_bytes() {
                        return budget.mark_exceeded();
                    }
                    if self.row_limit.is_exceeded() {
                        break;
                    }
                }
                Err(failure) => {
                    error = Some(failure);
                    break;
                }
            }
        }

        let is_last = id + 1 == self.request.query.statements.len();
        if self.row_limit.is_exceeded() || (self.row_limit.is_reached() && !is_last) {
            self.encoder.mark_partial();
        }
        self.end_statement(
            error
                .as_ref()
                .map(|error| self.error_message(error))
                .as_deref(),
        );
        self.outcome.error = error;
    }

    /// Encodes rows and sends them once there are enough.
    fn encode(&mut self, chunk: SeriesChunk) {
        let limit = SliceLimit {
            // CSV repeats the key in each row.
            added_row_bytes: chunk.key.text_bytes(),
            ..ENCODED_SLICE
        };

        for slice in chunk.into_slices(limit) {
            self.encoder.write_chunk(&slice, &mut self.stream.buffer);
            self.stream.send_pieces(self.encoder.take_pieces());
            self.send_buffer_if_due();
        }
    }

    /// Some clients parse each part of a chunked response as it comes, so only a large document is sent in parts.
    fn send_buffer_if_due(&mut self) {
        let len = self.stream.buffer.len();
        let is_full = len > CHUNK_BYTES;
        let open_bytes = self.encoder.open_document_bytes();
        let complete_bytes = len.saturating_sub(open_bytes);

        if self.request.chunked && complete_bytes > 0 && (is_full || self.stream.is_due()) {
            self.stream.send_front(complete_bytes);
        } else if !self.request.chunked || open_bytes > MAX_WHOLE_DOCUMENT_BYTES {
            self.stream.send_if(is_full);
        }
    }

    /// What the encoder holds back is measured by the larger budget, so that fewer attempts are wasted.
    fn exceeds_inline_bytes(&self) -> bool {
        let holds_too_much = self.encoder.held_bytes() > InlineBudget::BLOCKING.max_bytes;
        self.stream.is_full() || self.inline_limits.is_some() && holds_too_much
    }

    fn begin_statement(
        &mut self,
        id: usize,
        timezone: Option<time_zones::Zone>,
        messages: &[ResultMessage],
    ) {
        self.encoder
            .begin_statement(id, timezone, messages, &mut self.stream.buffer);
    }

    fn end_statement(&mut self, error: Option<&str>) {
        self.encoder.end_statement(error, &mut self.stream.buffer);
        self.stream.send_pieces(self.encoder.take_pieces());
        self.stream.send_if(self.request.chunked);
    }

    /// Qualifies the names in a `SELECT … INTO`, as InfluxDB does before it executes one; other statements are returned
    /// unchanged.
    fn qualify_statement<'s>(
        &self,
        statement: &'s Statement,
        context: &QueryContext,
    ) -> Result<Cow<'s, Statement>, QueryError> {
        match statement {
            Statement::Select(select) if select.target.is_some() => {
                let mut select = select.clone();
                let policy = context.policy.as_deref();
                self.service.engine.with_schema(|schema| {
                    qualify_names(&mut select, &context.database, policy, schema)?;
                    check_target(&mut select, schema, context.now_ns)
                })?;
                Ok(Cow::Owned(Statement::Select(select)))
            }
            other => Ok(Cow::Borrowed(other)),
        }
    }

    /// The warnings about a statement that is about to run.
    fn warnings(&self, statement: &Statement) -> Vec<String> {
        let mut warnings = Vec::from_iter(self.earlier_writes.warning());
        // As in InfluxDB.
        if self.request.read_only && statement_kind(statement).effect == StatementEffect::Changes {
            warnings.push(format!(
                "deprecated use of '{statement}' in a read only context, please use a POST request instead"
            ));
        }
        warnings.extend(warnings::for_statement(
            statement,
            self.permit.identity.is_admin(),
            &self.service.engine,
        ));
        warnings
    }
}
