//! Flux as a request to the read service, from a client or for a `task`.
//!
//! The crate `flux` interprets a script. `script` is what the layers must know before that, `storage` is the node as
//! the script's user may see it, and `batch` turns the rows of `to` into points. For tasks only, `post` checks
//! the requests of `http.post`, `notifier` sends them, `repeats` decides which to send again, and `secrets` serves
//! `secrets.get`.
//!
//! Like InfluxQL, a script that writes nothing is first tried on the thread that received it. If it exceeds the budget
//! of that attempt, it starts again on a query thread.

mod batch;
mod error;
mod footprint;
mod notifier;
mod point_keys;
mod post;
mod repeats;
mod script;
mod secrets;
mod storage;
mod task;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use auth::{Forbidden, Identity};
use bytes::Bytes;
use flux::{Dialect, Options, Plan};
use http_server::layers::RequestId;
use query::context::QueryContext;
use query::error::QueryError;
use query::scan_budget::ScanBudget;
use query::scan_stats::ScanStats;
use replication::Duty;

pub use self::error::FluxError;
pub use self::footprint::Footprint;
pub use self::notifier::{Deliveries, NotificationSettings, Notifier, RunKind};
pub use self::point_keys::PointKeys;
pub use self::post::PostError;
pub use self::script::FluxScript;
pub use self::secrets::check_secret_right;
pub use self::storage::find_bucket;
use self::storage::{NodeBudget, NodeStorage};
pub use self::task::TaskRun;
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

/// A request for the results of a script as annotated CSV.
pub struct FluxRequest {
    pub identity: Identity,
    /// The request id in logs.
    pub id: Option<RequestId>,
    pub script: FluxScript,
    pub dialect: Dialect,
    /// The value of `now()`, if it is not the node's time.
    pub now_ns: Option<i64>,
    /// Lets the interpreter filter and aggregate all points itself. The answer must be the same.
    pub skip_pushdown: bool,
    /// Collects scan statistics, if the client requested them.
    pub scan_stats: Option<Arc<ScanStats>>,
}

impl Read for FluxRequest {
    type Error = FluxError;
    type Slot = QueryPermit;

    const SUMMARY_UNIT: SummaryUnit = SummaryUnit::Statement;

    fn origin(&self) -> ReadOrigin<'_> {
        ReadOrigin {
            identity: &self.identity,
            id: self.id.as_ref(),
            database: "",
        }
    }

    fn text(&self) -> RunningText {
        self.script.running_text()
    }

    /// The buckets are known only once the script is evaluated, so their rights are checked when it runs.
    fn authorize(&self, _running: &RunningQueries) -> Result<(), Forbidden> {
        match self.identity {
            Identity::Anonymous => Err(Forbidden::NoAdmin),
            _ => Ok(()),
        }
    }

    /// A write that is stopped would be left half done.
    fn outlasts_client(&self) -> bool {
        self.script.may_write()
    }

    async fn reserve(&self, pools: &SlotPools) -> Result<Option<QueryPermit>, FluxError> {
        Ok(Some(pools.queries.admit_user(&self.identity).await))
    }

    async fn execute(
        running: RunningRead<Self>,
        slot: Option<QueryPermit>,
        service: Arc<QueryService>,
    ) -> Result<ReadResponse, FluxError> {
        service.check_duty(Duty::ReadPoints)?;
        let permit = slot.ok_or(QueryError::Killed)?;
        service.statistics.queries_executed.add(1);
        if !running.request.script.may_write()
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

/// Returns the complete response, or `None` if the script exceeds the budget of an inline attempt.
fn run_inline(
    running: &RunningRead<FluxRequest>,
    service: &QueryService,
) -> Option<Result<Bytes, FluxError>> {
    let _inline = tracing::debug_span!("short").entered();
    let limits = InlineBudget::FLUX;
    let budget = limits.scan_budget();
    let mut stream = ResultStream::buffered(limits.max_bytes, running.cancelled.clone());
    let attempt = AssertUnwindSafe(|| write_results(running, service, budget, &mut stream));
    match catch_unwind(attempt) {
        Ok(Ok(())) => Some(Ok(stream.buffer.into())),
        Ok(Err(FluxError::Query(QueryError::ScanLimit))) => None,
        Ok(Err(error)) => Some(Err(error)),
        Err(_panic) => Some(Err(panic_error())),
    }
}

/// Sends nothing if the script fails before its first chunk. A later failure becomes the last table.
fn run(
    running: &RunningRead<FluxRequest>,
    service: &QueryService,
    mut stream: ResultStream,
) -> Result<(), FluxError> {
    match write_results(running, service, ScanBudget::new(None), &mut stream) {
        Ok(()) => {}
        Err(error) if !stream.has_started() => return Err(error),
        Err(error) => {
            let table = running.request.dialect.error_table(&error.to_string());
            stream.buffer.extend(table);
        }
    }
    stream.finish();
    Ok(())
}

fn write_results(
    running: &RunningRead<FluxRequest>,
    service: &QueryService,
    budget: ScanBudget,
    stream: &mut ResultStream,
) -> Result<(), FluxError> {
    let request = &running.request;
    let context = running.context(service);
    let context = QueryContext {
        now_ns: request.now_ns.unwrap_or(context.now_ns),
        deadline: running.deadline,
        scan_budget: Arc::new(budget.with_stats(request.scan_stats.clone())),
        ..context
    };

    let mut send = |chunk: Vec<u8>| {
        if stream.buffer.is_empty() {
            stream.buffer = chunk;
        } else {
            stream.buffer.extend(chunk);
        }
        if stream.is_full() {
            context.scan_budget.mark_exceeded();
            return Err(error::to_flux(QueryError::ScanLimit));
        }

        let is_due = stream.buffer.len() >= CHUNK_BYTES;
        context.scan_budget.exclude_wait(|| stream.send_if(is_due));
        // A cancelled stream drops chunks.
        context.check().map_err(error::to_flux)
    };

    let execution = Execution {
        service,
        identity: &request.identity,
        script: &request.script,
        context: &context,
        running,
        task: None,
    };
    execution.run(!request.skip_pushdown, |plan, storage, budget| {
        plan.write_csv(storage, budget, &request.dialect, &mut send)
    })
}

/// What every execution of a script needs.
struct Execution<'a, R> {
    service: &'a QueryService,
    identity: &'a Identity,
    script: &'a FluxScript,
    context: &'a QueryContext,
    running: &'a RunningRead<R>,
    task: Option<&'a TaskRun>,
}

impl<R: Read> Execution<'_, R> {
    /// Compiles the script, and lets `execute` run it and count its rows.
    fn run(
        &self,
        optimize: bool,
        execute: impl FnOnce(&Plan, &NodeStorage<'_>, &NodeBudget<'_>) -> flux::Result<u64>,
    ) -> Result<(), FluxError> {
        let service = self.service;
        let script = self.script;
        let context = self.context;
        let text = StatementText::Flux {
            text: script.text(),
            normalized: script.normalized(),
        };
        self.running.statement(text, context, |report| {
            let plan =
                compile(script, context, optimize).inspect_err(|_| report.is_invalid = true)?;
            if self.task.is_none() && plan.task_features().any() {
                return Err(FluxError::OnlyInTasks);
            }

            let storage = NodeStorage::new(service, self.identity, context, script.may_write());
            let storage = storage.for_task(self.task);
            report.database = plan
                .reads()
                .first()
                .and_then(|bucket| storage.database_of(bucket));
            report.rows = execute(&plan, &storage, &NodeBudget::new(context)).map_err(|error| {
                let error = FluxError::from(error)
                    .with_reason_of_kill(&service.running, &context.cancelled);
                storage.secrets.mask(error)
            })?;
            Ok(())
        })
    }
}

fn compile(script: &FluxScript, context: &QueryContext, optimize: bool) -> Result<Plan, FluxError> {
    let mut options = Options::new(context.now_ns);
    options.externs = script.externs().cloned();
    options.optimize = optimize;
    if context.max_buckets > 0 {
        options.limits.max_windows = context.max_buckets;
        options.limits.counts_all_windows = true;
    }
    Ok(flux::compile(script.text(), &options)?)
}
