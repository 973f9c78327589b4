//! The SQL service: admits a statement, tracks it like an InfluxQL statement, and streams its result.
//!
//! SQL has a limit of its own, the number of engine processes. It takes no permit from InfluxQL, which a slow engine
//! therefore cannot delay.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use auth::{Forbidden, Identity};
use bytes::Bytes;
use daemon::worker::Worker;
use http_server::layers::{Authorizable, RequestId};
use query::context::QueryContext;
use query::error::QueryError;
use query::scan_budget::ScanBudget;
use query::scan_stats::ScanStats;
use sql::{EnginePool, EngineSlot, SqlError, SqlStatement};
use sql_syntax::StatementParts;
use storage::Engine;
use tokio::sync::mpsc;
use tower::Service;
use tracing::Span;

use super::query_thread;
use super::running::RunningText;
use super::service::{CLIENT_READ_TIMEOUT, QueryService};
use super::stream::{MAX_PENDING_CHUNKS, ResponseChunk, ResultStream};

/// The start of a result is held back, so that most errors can still be reported with a status code.
const HELD_BACK_BYTES: usize = 1 << 20;
/// ClickHouse's default for `max_query_size`.
const STATEMENT_BYTES_MAX: usize = 256 << 10;
/// The interval at which a waiting statement checks whether it was killed or has timed out.
const CANCEL_POLL_INTERVAL: Duration = Duration::from_millis(100);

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

/// A formatted result.
pub enum SqlResponse {
    Complete(Bytes),
    /// The statement is still running. It has failed if `chunks` closes without a [`ResponseChunk::Last`].
    Streaming {
        first_chunk: Bytes,
        chunks: mpsc::Receiver<ResponseChunk>,
    },
}

/// Executes SQL statements. It shares the list of running queries, the statement summary and the timeout with InfluxQL.
#[derive(Clone)]
pub struct SqlService {
    queries: QueryService,
    /// `None` if SQL is turned off.
    pool: Option<Arc<EnginePool>>,
}

impl SqlService {
    #[must_use]
    pub fn new(queries: QueryService, pool: Option<Arc<EnginePool>>) -> Self {
        Self { queries, pool }
    }

    /// The worker that ends idle engine processes, unless SQL is turned off.
    #[must_use]
    pub fn reaper(&self) -> Option<EngineReaper> {
        Some(EngineReaper {
            pool: self.pool.clone()?,
            storage: self.queries.engine.clone(),
        })
    }

    async fn start(self, request: SqlRequest) -> Result<SqlResponse, SqlError> {
        let pool = self.pool.clone().ok_or(SqlError::Disabled)?;
        self.queries.check_duty(replication::Duty::ReadPoints)?;
        let cancelled = Arc::new(AtomicBool::new(false));
        let statement = &request.statement;
        let text = RunningText::Sql(statement.text.clone());
        let user = request.identity.name();
        let listed =
            self.queries
                .running
                .register(text, &statement.database, user, cancelled.clone());
        let context = QueryContext {
            scan_budget: Arc::new(ScanBudget::new(None).with_stats(request.scan_stats.clone())),
            ..self
                .queries
                .context(statement.database.clone(), None, cancelled.clone())
        };
        let slot = tokio::select! {
            biased;
            slot = pool.reserve() => slot?,
            error = wait_until_cancelled(&context) => return Err(error.into()),
        };

        let (sender, mut chunks) = mpsc::channel(MAX_PENDING_CHUNKS);
        let stream =
            ResultStream::new(sender.clone(), cancelled.clone(), CLIENT_READ_TIMEOUT, None);
        let span = Span::current();
        let thread = query_thread::spawn(move || {
            let _listed = listed;
            span.in_scope(|| self.run(&request, slot, &context, stream))
        });
        // A statement may compute for a long time without output, so a failed send would notice a lost client too late.
        let outcome = tokio::spawn(async move {
            tokio::select! {
                result = thread => result.ok()?.err(),
                () = sender.closed() => {
                    cancelled.store(true, Ordering::Relaxed);
                    None
                }
            }
        });
        match chunks.recv().await {
            Some(ResponseChunk::Last(bytes)) => Ok(SqlResponse::Complete(bytes)),
            Some(ResponseChunk::Part(first_chunk)) => Ok(SqlResponse::Streaming {
                first_chunk,
                chunks,
            }),
            Some(ResponseChunk::Unavailable(_)) | None => {
                let panicked = || {
                    QueryError::Internal("the statement failed; see the server log".to_string())
                        .into()
                };
                Err(outcome.await.ok().flatten().unwrap_or_else(panicked))
            }
        }
    }

    /// Runs a statement on the calling thread. Sends nothing if it fails within the first [`HELD_BACK_BYTES`].
    fn run(
        &self,
        request: &SqlRequest,
        slot: EngineSlot,
        context: &QueryContext,
        mut stream: ResultStream,
    ) -> Result<(), SqlError> {
        let (queries, statement) = (&self.queries, &request.statement);
        let tracker = queries
            .statements
            .begin_sql(&statement.text, &statement.database);
        let tracker = tracker.with_request(request.id.as_ref());
        let mut is_streaming = false;
        let mut output = |bytes: &[u8]| {
            stream.buffer.extend_from_slice(bytes);
            is_streaming |= stream.buffer.len() > HELD_BACK_BYTES;
            context
                .scan_budget
                .exclude_wait(|| stream.send_if(is_streaming));
            // A cancelled stream drops chunks.
            context.check()
        };
        let result = tracker.span().in_scope(|| {
            sql::execute(
                statement,
                &request.identity,
                &queries.engine,
                slot,
                context,
                &mut output,
            )
        });
        let bytes_read = context.scan_budget.bytes();
        match &result {
            Ok(rows) => {
                tracker.end(*rows, bytes_read, None);
                stream.finish();
            }
            Err(error) if error.is_not_a_query() && !is_streaming => tracker.end_without_text(),
            Err(error) => {
                tracker.end(0, bytes_read, Some(&error.to_string()));
                // The status has been sent. ClickHouse's clients look for this line at the end of a broken response.
                stream.buffer =
                    format!("\nCode: {}. DB::Exception: {error}\n", error.code()).into_bytes();
                stream.send_if(is_streaming);
            }
        }
        result.map(drop)
    }
}

async fn wait_until_cancelled(context: &QueryContext) -> QueryError {
    loop {
        tokio::time::sleep(CANCEL_POLL_INTERVAL).await;
        if let Err(error) = context.check() {
            return error;
        }
    }
}

impl Service<SqlRequest> for SqlService {
    type Response = SqlResponse;
    type Error = SqlError;
    type Future = Pin<Box<dyn Future<Output = Result<SqlResponse, SqlError>> + Send>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), SqlError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: SqlRequest) -> Self::Future {
        Box::pin(self.clone().start(request))
    }
}

/// Ends the engine processes that are no longer needed.
#[derive(Clone)]
pub struct EngineReaper {
    pool: Arc<EnginePool>,
    storage: Arc<Engine>,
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
