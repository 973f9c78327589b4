//! SQL as a request to the read service. Its slot is an engine process.

use std::sync::Arc;
use std::time::Duration;

use auth::{Forbidden, Identity};
use daemon::worker::Worker;
use http_server::layers::{Authorizable, RequestId};
use query::context::QueryContext;
use query::error::QueryError;
use query::scan_budget::ScanBudget;
use query::scan_stats::ScanStats;
use sql::{EnginePool, EngineSlot, SqlError, SqlStatement};
use sql_syntax::StatementParts;
use storage::Engine;

use super::query_thread;
use super::response::{ReadResponse, panic_error};
use super::running::{RunningQueries, RunningText};
use super::service::QueryService;
use super::stack::{Read, ReadOrigin, RunningRead, SlotPools, SummaryUnit};
use super::stream::ResultStream;
use crate::statement_summary::StatementText;

/// The start of a result is held back, so that most errors can still be reported with a status code.
const HELD_BACK_BYTES: usize = 1 << 20;
/// ClickHouse's default for `max_query_size`.
const STATEMENT_BYTES_MAX: usize = 256 << 10;
/// The end of an Arrow stream. The engine also writes it after a failure, and readers stop there and report success.
const ARROW_END_MARKER: [u8; 8] = [0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0];

pub struct SqlRequest {
    pub identity: Identity,
    /// The request id in logs.
    pub id: Option<RequestId>,
    pub statement: SqlStatement,
    /// Collects scan statistics, if the client requested them.
    pub scan_stats: Option<Arc<ScanStats>>,
}

impl SqlRequest {
    /// Checks that `text` is one statement of an acceptable length, and returns the name in its `FORMAT` clause.
    ///
    /// # Errors
    /// When it is not.
    pub fn format_clause(text: &str) -> Result<Option<&str>, SqlError> {
        if text.len() > STATEMENT_BYTES_MAX {
            return Err(SqlError::TooLong(STATEMENT_BYTES_MAX));
        }
        Ok(StatementParts::split(text)?.format)
    }
}

/// Privileges on databases are checked when the statement runs, and again for each scan.
impl Authorizable for SqlRequest {
    type Rejection = Forbidden;

    fn check(&self) -> Result<(), Forbidden> {
        match self.identity {
            Identity::Anonymous => Err(Forbidden::NoAdmin),
            Identity::Server | Identity::User(_) => Ok(()),
        }
    }
}

impl Read for SqlRequest {
    type Error = SqlError;
    type Slot = EngineSlot;

    const SUMMARY_UNIT: SummaryUnit = SummaryUnit::Statement;

    fn origin(&self) -> ReadOrigin<'_> {
        ReadOrigin {
            identity: &self.identity,
            id: self.id.as_ref(),
            database: &self.statement.database,
        }
    }

    fn text(&self) -> RunningText {
        RunningText::Opaque(self.statement.text.clone())
    }

    fn authorize(&self, _running: &RunningQueries) -> Result<(), Forbidden> {
        self.check()
    }

    async fn reserve(&self, pools: &SlotPools) -> Result<Option<EngineSlot>, SqlError> {
        let pool = pools.engines.as_ref().ok_or(SqlError::Disabled)?;
        pool.reserve(&self.identity).await.map(Some)
    }

    async fn execute(
        running: RunningRead<Self>,
        slot: Option<EngineSlot>,
        service: Arc<QueryService>,
    ) -> Result<ReadResponse, SqlError> {
        service.check_duty(replication::Duty::ReadPoints)?;
        let slot = slot.ok_or(QueryError::Killed)?;
        let (stream, chunks) = ResultStream::open(&running, None);
        let thread = query_thread::spawn_in_span(move || run(&running, slot, &service, stream));
        ReadResponse::started(chunks, thread, panic_error).await
    }
}

/// Runs a statement on the calling thread. Sends nothing if it fails within the first [`HELD_BACK_BYTES`].
fn run(
    running: &RunningRead<SqlRequest>,
    slot: EngineSlot,
    service: &QueryService,
    mut stream: ResultStream,
) -> Result<(), SqlError> {
    let request = &running.request;
    let statement = &request.statement;
    let context = QueryContext {
        deadline: running.deadline,
        scan_budget: Arc::new(ScanBudget::new(None).with_stats(request.scan_stats.clone())),
        ..running.context(service)
    };
    let result = running.statement(StatementText::Sql(&statement.text), &context, |report| {
        let result = execute(request, slot, service, &context, &mut stream);
        report.is_invalid =
            result.as_ref().is_err_and(SqlError::is_not_a_query) && !stream.has_started();
        result.map(|rows| report.rows = rows)
    });
    match &result {
        Ok(()) => stream.finish(),
        Err(error) if stream.has_started() => {
            if stream.buffer == ARROW_END_MARKER {
                stream.buffer.clear();
            }
            // The status has been sent. ClickHouse's clients look for this line at the end of a broken response.
            let line = format!("\nCode: {}. DB::Exception: {error}\n", error.code());
            stream.buffer.extend_from_slice(line.as_bytes());
            stream.break_off(&error.to_string());
        }
        Err(_) => {}
    }
    result
}

/// Sends all of the result but its end, and returns the number of rows.
fn execute(
    request: &SqlRequest,
    slot: EngineSlot,
    service: &QueryService,
    context: &QueryContext,
    stream: &mut ResultStream,
) -> Result<u64, SqlError> {
    let statement = &request.statement;
    let is_arrow = statement.format.eq_ignore_ascii_case("ArrowStream");
    let tail_bytes = if is_arrow { ARROW_END_MARKER.len() } else { 0 };
    let mut output = |bytes: &[u8]| {
        stream.buffer.extend_from_slice(bytes);
        if stream.has_started() || stream.buffer.len() > HELD_BACK_BYTES {
            let tail = stream
                .buffer
                .split_off(stream.buffer.len().saturating_sub(tail_bytes));
            context.scan_budget.exclude_wait(|| stream.send_if(true));
            stream.buffer.extend(tail);
        }
        // A cancelled stream drops chunks.
        context.check()
    };
    let identity = &request.identity;
    let engine = &service.engine;
    sql::execute(statement, identity, engine, slot, context, &mut output)
}

/// Ends the engine processes that are no longer needed.
#[derive(Clone)]
pub struct EngineReaper {
    pub pool: Arc<EnginePool>,
    pub storage: Arc<Engine>,
}

impl Worker for EngineReaper {
    const NAME: &'static str = "sql";

    async fn run_once(&mut self) {
        if self.pool.has_idle_processes() {
            tokio::task::block_in_place(|| self.pool.end_stale_processes(&self.storage));
        }
    }

    async fn wait_until_due(&mut self) {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
