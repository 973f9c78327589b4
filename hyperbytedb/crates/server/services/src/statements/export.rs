//! Exports and digests as requests to the read service. The caller supplies the writer of the format.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use auth::{Forbidden, Identity, may_read};
use bytes::Bytes;
use http_server::layers::RequestId;
use query::context::QueryContext;
use query::error::QueryError;

use super::admission::QueryPermit;
use super::error::StatementError;
use super::query_thread;
use super::response::ReadResponse;
use super::running::{RunningQueries, RunningText};
use super::service::QueryService;
use super::stack::{Read, ReadOrigin, RunningRead, SlotPools, SummaryUnit};
use super::stream::ResultStream;

/// Sends one chunk at the pace at which the client reads. Returns false if the export must stop.
///
/// An empty chunk is not sent, so a writer can pass one just to find out whether it must stop.
pub type SendChunk<'a> = &'a mut dyn FnMut(Bytes) -> bool;

/// Writes an export, or returns why it cannot. The context has its memory limit, and tells when it must stop.
pub type ExportWriter =
    Box<dyn Fn(&QueryContext, SendChunk<'_>) -> Result<(), String> + Send + Sync>;

/// A request for all points of a selection.
pub struct ExportRead {
    pub identity: Identity,
    /// The request id in logs.
    pub id: Option<RequestId>,
    pub database: String,
    /// Stands for the export in `SHOW QUERIES` and in the statement summary.
    pub text: &'static str,
    pub write: ExportWriter,
    /// Makes the last line of an export that has failed for this reason.
    pub failure_line: fn(&str) -> String,
    /// Whether the client looks for that line. Its connection is then not broken after the line, because a proxy would
    /// discard the line with its last buffer.
    pub checks_failure_line: bool,
}

impl Read for ExportRead {
    type Error = StatementError;
    type Slot = QueryPermit;

    const SUMMARY_UNIT: SummaryUnit = SummaryUnit::Request("export");

    /// An export takes as long as there are points.
    fn timeout(&self, _configured: Option<Duration>) -> Option<Duration> {
        None
    }

    fn origin(&self) -> ReadOrigin<'_> {
        ReadOrigin {
            identity: &self.identity,
            id: self.id.as_ref(),
            database: &self.database,
        }
    }

    fn text(&self) -> RunningText {
        RunningText::Opaque(self.text.to_string())
    }

    fn authorize(&self, _running: &RunningQueries) -> Result<(), Forbidden> {
        may_read(&self.identity, &self.database)
    }

    async fn reserve(&self, pools: &SlotPools) -> Result<Option<QueryPermit>, StatementError> {
        Ok(Some(pools.queries.admit_user(&self.identity).await))
    }

    async fn execute(
        running: RunningRead<Self>,
        slot: Option<QueryPermit>,
        service: Arc<QueryService>,
    ) -> Result<ReadResponse, StatementError> {
        let permit = slot.ok_or(QueryError::Killed)?;
        let (stream, chunks) = ResultStream::open(&running, Some(permit));
        query_thread::spawn_in_span(move || run(&running, &service, stream));
        // The first chunk may take longer than a client waits for the head.
        Ok(ReadResponse::pending(chunks))
    }
}

fn run(running: &RunningRead<ExportRead>, service: &QueryService, mut stream: ResultStream) {
    let request = &running.request;
    let context = running.context(service);
    let mut send = |bytes: Bytes| {
        let goes_on = context.check().is_ok();
        if goes_on && !bytes.is_empty() {
            stream.send_part(bytes);
        }
        goes_on
    };
    let result = (request.write)(&context, &mut send);
    // A writer that was told to stop reports no error.
    let is_cancelled = running.cancelled.load(Ordering::Relaxed);
    let error = match result {
        _ if is_cancelled => Some(QueryError::Killed.to_string()),
        Ok(()) => None,
        Err(error) => {
            tracing::error!(error, database = request.database, "export interrupted");
            Some(error)
        }
    };
    match error {
        None => stream.finish(),
        Some(error) => {
            stream.buffer = (request.failure_line)(&error).into_bytes();
            if request.checks_failure_line {
                stream.finish_with_failure(&error);
            } else {
                stream.break_off(&error);
            }
        }
    }
}
