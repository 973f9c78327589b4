//! The queries and lists of Prometheus' HTTP API, as requests to the read service.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use auth::{Forbidden, Identity, may_use_policy};
use bytes::Bytes;
use http_server::layers::RequestId;
use promql::json::{Flush, write_answer, write_labels, write_listing, write_text};
use promql::{Plan, Schedule, Value};
use promql_reader::{ListRequest, NodeStorage, PolicyReader};
use query::context::QueryContext;
use query::error::QueryError;
use query::scan_budget::ScanBudget;
use replication::Duty;
use storage::{Action, Bucket, DatabasePin, ResourceId, Schema};

use super::admission::QueryPermit;
use super::influxql_read::threads_may_block;
use super::query_thread;
use super::request::InlineBudget;
use super::response::{ReadResponse, panic_error};
use super::running::{RunningQueries, RunningText};
use super::service::QueryService;
use super::stack::{Read, ReadOrigin, RunningRead, SlotPools, SummaryUnit};
use super::stream::{CHUNK_BYTES, ResultStream};
use crate::statement_summary::StatementText;

#[derive(Debug, thiserror::Error)]
pub enum PromqlError {
    /// The expression or a parameter is wrong.
    #[error("{0}")]
    Invalid(String),
    /// The expression does not fit the data.
    #[error("{0}")]
    Execution(String),
    #[error("{}", describe(.0))]
    Query(#[from] QueryError),
    #[error("{0}")]
    Forbidden(#[from] Forbidden),
}

/// The messages about limits give advice, which differs between the languages.
fn describe(error: &QueryError) -> String {
    match error {
        QueryError::Timeout => {
            "query interrupted: it ran longer than the request's timeout, or than server.query_timeout_secs".to_string()
        }
        QueryError::MemoryLimit { limit_bytes } => format!(
            "query stopped: it needs more than {limit_bytes} bytes of memory (query.memory_max_mb); select fewer series, or use a longer step"
        ),
        other => other.to_string(),
    }
}

impl From<promql::Error> for PromqlError {
    fn from(error: promql::Error) -> Self {
        match error {
            promql::Error::Invalid(_) | promql::Error::Unsupported(_) => {
                Self::Invalid(error.to_string())
            }
            promql::Error::Execution(message) => Self::Execution(message),
            promql::Error::Storage(cause) => Self::Query(match cause.downcast() {
                Ok(error) => *error,
                Err(other) => QueryError::Internal(other.to_string()),
            }),
        }
    }
}

/// What a list has.
#[derive(Debug, Clone)]
pub enum ListKind {
    Series,
    Labels,
    Values(String),
}

#[derive(Debug, Clone)]
pub enum PromqlQuestion {
    Query {
        text: String,
        schedule: Schedule,
    },
    List {
        kind: ListKind,
        /// None means all series.
        selectors: Vec<String>,
        start_ms: i64,
        end_ms: i64,
    },
}

impl PromqlQuestion {
    /// Returns true if parsing it takes little time and little of the stack, which an inline attempt shares with the server.
    fn is_short(&self) -> bool {
        const MAX_BYTES: usize = 1 << 10;

        match self {
            Self::Query { text, .. } => text.len() <= MAX_BYTES,
            Self::List { selectors, .. } => {
                selectors.iter().map(String::len).sum::<usize>() <= MAX_BYTES
            }
        }
    }

    /// What `SHOW QUERIES` and the statement summary show.
    fn text(&self) -> String {
        match self {
            Self::Query { text, .. } => text.clone(),
            Self::List {
                kind, selectors, ..
            } => {
                let selectors = selectors.join(", ");
                match kind {
                    ListKind::Series => format!("series({selectors})"),
                    ListKind::Labels => format!("labels({selectors})"),
                    ListKind::Values(label) => format!("label_values({label:?}; {selectors})"),
                }
            }
        }
    }
}

pub struct PromqlRequest {
    pub identity: Identity,
    /// The request id in logs.
    pub id: Option<RequestId>,
    pub database: String,
    /// The default policy if it is missing.
    pub policy: Option<String>,
    pub question: PromqlQuestion,
    /// The most series or items of the answer.
    pub limit: Option<usize>,
    /// Counts only if it is shorter than the node's.
    pub timeout: Option<Duration>,
}

impl Read for PromqlRequest {
    type Error = PromqlError;
    type Slot = QueryPermit;

    const SUMMARY_UNIT: SummaryUnit = SummaryUnit::Statement;

    fn origin(&self) -> ReadOrigin<'_> {
        ReadOrigin {
            identity: &self.identity,
            id: self.id.as_ref(),
            database: &self.database,
        }
    }

    fn text(&self) -> RunningText {
        RunningText::Promql(self.question.text())
    }

    fn authorize(&self, _running: &RunningQueries) -> Result<(), Forbidden> {
        let policy = self.policy.as_deref();
        may_use_policy(&self.identity, Action::Read, &self.database, policy)
    }

    fn timeout(&self, configured: Option<Duration>) -> Option<Duration> {
        configured.into_iter().chain(self.timeout).min()
    }

    async fn reserve(&self, pools: &SlotPools) -> Result<Option<QueryPermit>, PromqlError> {
        Ok(Some(pools.queries.admit_user(&self.identity).await))
    }

    async fn execute(
        running: RunningRead<Self>,
        slot: Option<QueryPermit>,
        service: Arc<QueryService>,
    ) -> Result<ReadResponse, PromqlError> {
        service.check_duty(Duty::ReadPoints)?;
        let permit = slot.ok_or(QueryError::Killed)?;
        service.statistics.queries_executed.add(1);

        if running.request.question.is_short()
            && threads_may_block()
            && let Some(result) = tokio::task::block_in_place(|| run_inline(&running, &service))
        {
            return result.map(ReadResponse::Complete);
        }

        let (stream, chunks) = ResultStream::open(&running, Some(permit));
        let thread = query_thread::spawn_in_span(move || run(&running, &service, stream));
        ReadResponse::started(chunks, thread, panic_error).await
    }
}

/// Returns the complete response, or `None` if the request exceeds the budget of an inline attempt.
fn run_inline(
    running: &RunningRead<PromqlRequest>,
    service: &QueryService,
) -> Option<Result<Bytes, PromqlError>> {
    let _inline = tracing::debug_span!("short").entered();
    let limits = InlineBudget::BLOCKING;
    let budget = limits.scan_budget();

    let check_size = |out: &mut Vec<u8>, context: &QueryContext| {
        if out.len() <= limits.max_bytes {
            return Ok(());
        }
        context.scan_budget.mark_exceeded();
        Err(QueryError::ScanLimit)
    };
    let attempt = AssertUnwindSafe(|| write_response(running, service, budget, check_size));
    match catch_unwind(attempt) {
        Ok(Err(PromqlError::Query(QueryError::ScanLimit))) => None,
        Ok(result) => Some(result.map(Bytes::from)),
        Err(_panic) => Some(Err(panic_error())),
    }
}

/// The answer is complete before its first byte is sent. If the request is stopped after that, the connection breaks.
fn run(
    running: &RunningRead<PromqlRequest>,
    service: &QueryService,
    mut stream: ResultStream,
) -> Result<(), PromqlError> {
    let send = |out: &mut Vec<u8>, context: &QueryContext| {
        if out.len() < CHUNK_BYTES {
            return Ok(());
        }
        let chunk = std::mem::replace(out, Vec::with_capacity(2 * CHUNK_BYTES)).into();
        context.scan_budget.exclude_wait(|| stream.send_part(chunk));
        context.check()
    };

    match write_response(running, service, ScanBudget::new(None), send) {
        Ok(rest) => {
            stream.buffer = rest;
            stream.finish();
        }
        Err(error) if stream.has_started() => stream.break_off(&error.to_string()),
        Err(error) => return Err(error),
    }
    Ok(())
}

/// Returns the bytes that `flush` has not taken away.
fn write_response(
    running: &RunningRead<PromqlRequest>,
    service: &QueryService,
    budget: ScanBudget,
    mut flush: impl FnMut(&mut Vec<u8>, &QueryContext) -> Result<(), QueryError>,
) -> Result<Vec<u8>, PromqlError> {
    let context = QueryContext {
        deadline: running.deadline,
        scan_budget: Arc::new(budget),
        ..running.context(service)
    };
    let text = running.request.question.text();
    let statement = StatementText::Promql {
        text: &text,
        normalized: &promql::normalize(&text),
    };

    let mut out = Vec::new();
    let mut flush = |out: &mut Vec<u8>| {
        flush(out, &context).map_err(|error| promql::Error::Storage(Box::new(error)))
    };
    let result = running.statement(statement, &context, |report| {
        let execution = Execution::new(&running.request, service, &context)?;
        report.rows = execution
            .answer(&mut out, &mut flush)
            .inspect_err(|error| report.is_invalid = matches!(error, PromqlError::Invalid(_)))?;
        Ok(())
    });

    match result {
        Ok(()) => Ok(out),
        Err(PromqlError::Query(error @ QueryError::Killed)) => {
            let reason = service.running.error_message(&error, &context.cancelled);
            Err(QueryError::Unavailable(reason).into())
        }
        Err(error) => Err(error),
    }
}

/// A request whose user may read its retention policy.
struct Execution<'a> {
    request: &'a PromqlRequest,
    service: &'a QueryService,
    context: &'a QueryContext,
    database: DatabasePin,
    policy: String,
    bucket_id: ResourceId,
}

fn find_bucket<'s>(request: &PromqlRequest, schema: &'s Schema) -> Result<Bucket<'s>, PromqlError> {
    let identity = request.identity.refreshed(schema);
    let policy = request.policy.as_deref();
    may_use_policy(&identity, Action::Read, &request.database, policy)?;

    let database = schema
        .database(&request.database)
        .map_err(QueryError::from)?;
    let bucket = database
        .bucket(policy)
        .ok_or_else(|| QueryError::PolicyNotFound(policy.unwrap_or_default().to_string()))?;
    // A token may be for another policy than the default.
    may_use_policy(
        &identity,
        Action::Read,
        &database.name,
        Some(&bucket.policy.name),
    )?;
    Ok(bucket)
}

impl<'a> Execution<'a> {
    fn new(
        request: &'a PromqlRequest,
        service: &'a QueryService,
        context: &'a QueryContext,
    ) -> Result<Self, PromqlError> {
        service.engine.with_schema(|schema| {
            let bucket = find_bucket(request, schema)?;
            Ok(Self {
                request,
                service,
                context,
                database: schema.pin(&bucket.database.name),
                policy: bucket.policy.name.clone(),
                bucket_id: bucket.id(),
            })
        })
    }

    /// The reader knows only names, so what it has read counts only if they still mean the same policy.
    fn verify(&self) -> Result<(), QueryError> {
        self.service.engine.with_schema(|schema| {
            schema.check_pin(&self.database)?;
            match schema.bucket_by_id(self.bucket_id) {
                Some(current) if current.policy.name == self.policy => Ok(()),
                _ => Err(QueryError::PolicyNotFound(self.policy.clone())),
            }
        })
    }

    fn reader(&self) -> PolicyReader<'_> {
        PolicyReader {
            engine: &self.service.engine,
            reader: &self.service.reader,
            schema: self.service.schema.as_ref(),
            context: self.context,
            database: &self.database.name,
            policy: &self.policy,
        }
    }

    /// The limit, and a warning if it cuts `count` items short.
    fn apply_limit(&self, count: usize, warnings: &mut Vec<String>) -> usize {
        let limit = self.request.limit.unwrap_or(usize::MAX);
        if count > limit {
            warnings.push("results truncated due to limit".to_string());
        }
        count.min(limit)
    }

    /// Writes the response, and returns the number of its series or items.
    fn answer(&self, out: &mut Vec<u8>, flush: &mut Flush<'_>) -> Result<u64, PromqlError> {
        let (kind, selectors, start_ms, end_ms) = match &self.request.question {
            PromqlQuestion::Query { text, schedule } => {
                return self.evaluate(&Plan::new(text, *schedule)?, out, flush);
            }
            PromqlQuestion::List {
                kind,
                selectors,
                start_ms,
                end_ms,
            } => (kind, selectors, *start_ms, *end_ms),
        };

        let mut request = ListRequest {
            selectors: selectors
                .iter()
                .map(|text| promql::parse_selector(text))
                .collect::<Result<_, _>>()?,
            start_ms,
            end_ms,
            // One more shows whether the limit cuts the list.
            limit: self.request.limit.unwrap_or(usize::MAX).saturating_add(1),
        };
        if request.selectors.is_empty() {
            request.selectors.push(Vec::new());
        }

        let reader = self.reader();
        let write_name = |out: &mut Vec<u8>, name: &String| write_text(out, name);
        match kind {
            ListKind::Series => {
                self.write_list(&reader.series(&request)?, write_labels, out, flush)
            }
            ListKind::Labels => {
                self.write_list(&reader.label_names(&request)?, write_name, out, flush)
            }
            ListKind::Values(label) => self.write_list(
                &reader.label_values(&request, label)?,
                write_name,
                out,
                flush,
            ),
        }
    }

    fn evaluate(
        &self,
        plan: &Plan,
        out: &mut Vec<u8>,
        flush: &mut Flush<'_>,
    ) -> Result<u64, PromqlError> {
        let mut storage = NodeStorage::new(self.reader(), plan)?;
        let mut answer = plan.evaluate(&storage)?;
        self.verify()?;

        answer.warnings.append(&mut storage.warnings);
        let mut count = 1;
        if let Value::Vector(all) | Value::Matrix(all) = &mut answer.value {
            count = self.apply_limit(all.len(), &mut answer.warnings);
            all.truncate(count);
        }
        write_answer(out, &answer, flush)?;
        Ok(count as u64)
    }

    fn write_list<T>(
        &self,
        items: &BTreeSet<T>,
        write_item: impl Fn(&mut Vec<u8>, &T),
        out: &mut Vec<u8>,
        flush: &mut Flush<'_>,
    ) -> Result<u64, PromqlError> {
        self.verify()?;

        let mut warnings = Vec::new();
        let count = self.apply_limit(items.len(), &mut warnings);
        write_listing(out, items.iter().take(count), write_item, &warnings, flush)?;
        Ok(count as u64)
    }
}
