//! Records reads in the statement summary, the metrics and the log of slow statements.
//!
//! The layer records a request as one statement, from its admission to the end of its result, and needs nothing from
//! the reader for that. A reader that knows more, such as rows or where each statement begins, chooses
//! [`SummaryUnit::Statement`] and executes its statements through [`RunningRead::statement`].

use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once};
use std::task::{Context, Poll};
use std::time::Instant;

use auth::Identity;
use http_server::layers::RequestId;
use influxql::ast::Statement;
use query::context::QueryContext;
use query::error::QueryError;
use tower::Service;
use tracing::Instrument;

use super::admit::ReadFuture;
use super::{Read, ReadCall, RunningRead};
use crate::statement_summary::{StatementRecorder, StatementText, StatementTracker};
use crate::statements::response::ReadResponse;

/// What one execution in the summary stands for.
#[derive(Debug, Clone, Copy)]
pub enum SummaryUnit {
    /// The whole request, under the text of `SHOW QUERIES` and with this `stmt_type`.
    Request(&'static str),
    /// Each call of [`RunningRead::statement`].
    Statement,
}

/// What only the reader knows about a statement.
#[derive(Debug, Default)]
pub struct StatementReport {
    pub rows: u64,
    /// Replaces the database of the request, for a statement that names its own.
    pub database: Option<String>,
    /// The text has turned out to be no valid statement. It is not stored, since any part of it may be a password.
    pub is_invalid: bool,
}

/// Records every request that is admitted.
#[derive(Clone)]
pub struct Summarize<S>(pub S, pub Arc<StatementRecorder>);

impl<S, R> Service<(ReadCall<R>, Option<R::Slot>)> for Summarize<S>
where
    R: Read,
    S: Service<
            (RunningRead<R>, Option<R::Slot>),
            Response = ReadResponse,
            Error = R::Error,
            Future = ReadFuture<R::Error>,
        >,
{
    type Response = ReadResponse;
    type Error = R::Error;
    type Future = ReadFuture<R::Error>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), R::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, (call, slot): (ReadCall<R>, Option<R::Slot>)) -> Self::Future {
        let was_turned_away = slot.is_none() && call.cancelled.load(Ordering::Relaxed);
        let record = match R::SUMMARY_UNIT {
            SummaryUnit::Request(kind) if !was_turned_away => {
                Some(Arc::new(RequestRecord::begin(&self.1, kind, &call.request)))
            }
            _ => None,
        };
        let running = call.with_summary(CallSummary {
            recorder: self.1.clone(),
            record: record.clone(),
        });
        let response = self.0.call((running, slot));
        let Some(record) = record else {
            return response;
        };
        Box::pin(async move {
            let span = record.tracker().span();
            let result = response.instrument(span).await;
            match &result {
                Ok(ReadResponse::Complete(_)) => record.end(None),
                // The end of its `ResultStream` ends the record.
                Ok(ReadResponse::Streaming { .. }) => {}
                Err(error) => record.end(Some(&error.to_string())),
            }
            result
        })
    }
}

/// The layer's part of a call. Readers cannot reach the recorder in it.
pub struct CallSummary {
    recorder: Arc<StatementRecorder>,
    /// Set if the request is recorded as a whole.
    record: Option<Arc<RequestRecord>>,
}

/// A running request that is recorded as a whole.
pub struct RequestRecord {
    recorder: Arc<StatementRecorder>,
    kind: &'static str,
    text: String,
    database: String,
    id: Option<RequestId>,
    identity: Identity,
    started: Instant,
    ended: Once,
}

impl RequestRecord {
    fn begin(recorder: &Arc<StatementRecorder>, kind: &'static str, request: &impl Read) -> Self {
        let origin = request.origin();
        Self {
            recorder: recorder.clone(),
            kind,
            text: request.text().into_normalized(),
            database: origin.database.to_string(),
            id: origin.id.cloned(),
            identity: origin.identity.clone(),
            started: Instant::now(),
            ended: Once::new(),
        }
    }

    fn tracker(&self) -> StatementTracker<'_> {
        let kind = self.kind;
        let text = self.text.as_str();
        let text = StatementText::Request { kind, text };
        self.recorder
            .begin(text, self.id.as_ref(), &self.identity, self.started)
    }

    /// Only the first call counts.
    pub fn end(&self, error: Option<&str>) {
        self.ended
            .call_once(|| self.tracker().end(&self.database, 0, 0, error));
    }
}

impl Drop for RequestRecord {
    /// A request whose result has not ended was stopped.
    fn drop(&mut self) {
        if !self.ended.is_completed() && !std::thread::panicking() {
            self.end(Some(&QueryError::Killed.to_string()));
        }
    }
}

impl<R: Read> RunningRead<R> {
    /// Runs `execute` as one statement of the summary. An inline attempt that exceeds its budget is left out, because
    /// it starts again.
    ///
    /// # Errors
    /// When `execute` fails.
    pub fn statement<E: Display>(
        &self,
        text: StatementText<'_>,
        context: &QueryContext,
        execute: impl FnOnce(&mut StatementReport) -> Result<(), E>,
    ) -> Result<(), E> {
        let recorder = &self.summary.recorder;
        let origin = self.request.origin();
        let tracker = recorder.begin(text, origin.id, origin.identity, Instant::now());
        let mut report = StatementReport::default();
        let result = tracker.span().in_scope(|| execute(&mut report));
        if report.is_invalid {
            tracker.end_without_text();
        } else if !context.scan_budget.is_exceeded() {
            let database = report.database.as_deref().unwrap_or(origin.database);
            let error = result.as_ref().err().map(ToString::to_string);
            let bytes = context.scan_budget.bytes();
            tracker.end(database, report.rows, bytes, error.as_deref());
        }
        result
    }

    /// As [`RunningRead::statement`], for a `SELECT` whose executor adds its rows to a counter.
    ///
    /// # Errors
    /// When `execute` fails.
    pub fn select_statement(
        &self,
        select: &Statement,
        context: &QueryContext,
        execute: impl FnOnce(&Arc<AtomicU64>) -> Result<(), QueryError>,
    ) -> Result<(), QueryError> {
        self.statement(StatementText::InfluxQl(select), context, |report| {
            let rows = Arc::default();
            let result = execute(&rows);
            report.rows = rows.load(Ordering::Relaxed);
            result
        })
    }

    /// The record that the end of a streamed result must end.
    pub(in crate::statements) fn request_record(&self) -> Option<Arc<RequestRecord>> {
        self.summary.record.clone()
    }
}

#[cfg(test)]
mod tests;
