//! Records the execution of statements in the summary, the metrics and the log of slow statements.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use auth::Identity;
use http_server::layers::RequestId;
use http_server::metric_cache::LabelledMetrics;
use influxql::ParseError;
use influxql::ast::Statement;
use query::kind::statement_kind;
use tracing::Span;

use super::digest::StatementDigest;
use super::entries::{ExecutionOutcome, SummaryEntries};
use super::metrics::{self, StatementMetrics};

/// The maximum length of a statement's text in the log, in bytes.
const MAX_LOGGED_BYTES: usize = 1024;

/// Observes the statements of the process.
#[derive(Debug, Default)]
pub struct StatementRecorder {
    entries: Option<SummaryEntries>,
    /// The metrics by kind of statement.
    metrics_by_kind: LabelledMetrics<&'static str, StatementMetrics>,
    /// Statements that take longer than this are logged.
    slow_threshold: Option<Duration>,
}

/// A statement in any language.
#[derive(Debug, Clone, Copy)]
pub enum StatementText<'a> {
    InfluxQl(&'a Statement),
    /// `normalized` is the text without literals.
    Flux {
        text: &'a str,
        normalized: &'a str,
    },
    Promql {
        text: &'a str,
        normalized: &'a str,
    },
    Sql(&'a str),
    /// A text without literals that stands for a whole request, such as an export.
    Request {
        kind: &'static str,
        text: &'a str,
    },
}

/// A running statement.
#[derive(Debug)]
pub struct StatementTracker<'a> {
    recorder: &'a StatementRecorder,
    statement: StatementText<'a>,
    request: Option<&'a RequestId>,
    identity: &'a Identity,
    digest: StatementDigest,
    text: String,
    started: Instant,
}

impl StatementRecorder {
    /// `max_entries` limits the summary; `None` turns it off.
    #[must_use]
    pub fn new(max_entries: Option<usize>, slow_threshold: Option<Duration>) -> Self {
        Self {
            entries: max_entries.map(SummaryEntries::new),
            metrics_by_kind: LabelledMetrics::default(),
            slow_threshold,
        }
    }

    /// The summary, unless it is off.
    #[must_use]
    pub fn entries(&self) -> Option<&SummaryEntries> {
        self.entries.as_ref()
    }

    /// Begins to track a statement. `request` is the request id in logs.
    #[must_use]
    pub fn begin<'a>(
        &'a self,
        statement: StatementText<'a>,
        request: Option<&'a RequestId>,
        identity: &'a Identity,
        started: Instant,
    ) -> StatementTracker<'a> {
        let (digest, text) = match statement {
            StatementText::InfluxQl(statement) => StatementDigest::from_statement(statement),
            StatementText::Sql(text) => StatementDigest::from_sql(text),
            StatementText::Flux {
                normalized: text, ..
            }
            | StatementText::Promql {
                normalized: text, ..
            }
            | StatementText::Request { text, .. } => {
                (StatementDigest::from_text(text), text.to_string())
            }
        };
        StatementTracker {
            recorder: self,
            statement,
            request,
            identity,
            digest,
            text,
            started,
        }
    }

    /// Counts a parse failure by its kind of error. The text itself is not stored, since any part of it may be a
    /// password.
    pub fn record_parse_error(&self, error: &ParseError) {
        let (kind, reason) = match error {
            ParseError::Unexpected {
                expected, position, ..
            } => {
                let expected = expected.join(", ");
                (
                    "unexpected token",
                    format!("expected {expected} at {position}"),
                )
            }
            ParseError::UpdateAsQuery { position, .. } => {
                ("UPDATE as a query", format!("at {position}"))
            }
            ParseError::WithPosition { position, .. } => ("parse error", format!("at {position}")),
            ParseError::WithoutPosition(_) | ParseError::ParamsTooLarge => {
                ("parse error without position", String::new())
            }
            ParseError::ConditionInSelect { position, .. } => {
                ("condition in SELECT", format!("at {position}"))
            }
        };
        self.record_invalid(kind, &reason);
    }

    /// Counts a Flux script that cannot be parsed or evaluated. Its text is not stored, since it may hold a token.
    pub fn record_invalid_flux(&self) {
        self.record_invalid("Flux", "not a valid script");
    }

    fn record_invalid(&self, kind: &str, reason: &str) {
        metrics::record_failure("invalid");
        let Some(entries) = &self.entries else {
            return;
        };
        let text = format!("(not a statement: {kind})");
        let outcome = ExecutionOutcome {
            error: Some(reason),
            ..ExecutionOutcome::default()
        };
        let describe = || (text.clone(), String::new(), "invalid");
        entries.record(
            StatementDigest::from_text(&text),
            "",
            now(),
            outcome,
            describe,
        );
    }
}

impl StatementTracker<'_> {
    /// The tracing span of the execution. It never contains the statement's text, which may hold sensitive values.
    #[must_use]
    pub fn span(&self) -> Span {
        tracing::debug_span!("statement", kind = self.kind(), digest = %self.digest)
    }

    /// The name of the statement's [`StatementKind`](query::kind::StatementKind), `flux`, `promql`, `sql` or that of a request.
    fn kind(&self) -> &'static str {
        match self.statement {
            StatementText::InfluxQl(statement) => statement_kind(statement).name,
            StatementText::Flux { .. } => "flux",
            StatementText::Promql { .. } => "promql",
            StatementText::Sql(_) => "sql",
            StatementText::Request { kind, .. } => kind,
        }
    }

    /// Records that the text was not valid in SQL, Flux or PromQL. As for a parse error, the text itself is not stored.
    pub fn end_without_text(self) {
        match self.statement {
            StatementText::Flux { .. } => self.recorder.record_invalid_flux(),
            StatementText::Promql { .. } => self
                .recorder
                .record_invalid("PromQL", "not a valid expression"),
            _ => self
                .recorder
                .record_invalid("SQL", "not a valid read-only statement"),
        }
    }

    /// Records the end of the statement.
    pub fn end(self, database: &str, rows: u64, bytes: u64, error: Option<&str>) {
        let duration = self.started.elapsed();
        let outcome = ExecutionOutcome {
            duration,
            rows,
            bytes,
            error,
        };
        let kind = self.kind();
        let metrics_by_kind = &self.recorder.metrics_by_kind;
        metrics_by_kind.record(kind, StatementMetrics::register, |kind_metrics| {
            kind_metrics.add(&outcome);
        });
        if error.is_some() {
            metrics::record_failure(kind);
        }
        if self
            .recorder
            .slow_threshold
            .is_some_and(|limit| duration >= limit)
        {
            self.log_slow(database, &outcome);
        }
        if let Some(entries) = &self.recorder.entries {
            let statement = self.statement;
            let text = self.text;
            let describe = || {
                let sample = sample(statement, &text);
                (text, sample, kind)
            };
            entries.record(self.digest, database, now(), outcome, describe);
        }
    }

    fn log_slow(&self, database: &str, outcome: &ExecutionOutcome<'_>) {
        let end = self.text.floor_char_boundary(MAX_LOGGED_BYTES);
        tracing::warn!(
            id = self.request.map(|id| &*id.0),
            digest = %self.digest,
            user = self.identity.name(),
            token = self.identity.token_id().map(tracing::field::display),
            database,
            milliseconds = outcome.duration.as_secs_f64() * 1e3,
            rows = outcome.rows,
            failed = outcome.error.is_some(),
            statement = &self.text[..end],
            "slow statement"
        );
    }
}

/// Returns the sample text of a statement, which normally includes its literals. Formatting always hides user
/// passwords, but a subscription's URL may also contain one, so subscriptions use the normalised text.
fn sample(statement: StatementText<'_>, normalised: &str) -> String {
    match statement {
        StatementText::InfluxQl(Statement::CreateSubscription(_)) => normalised.to_string(),
        StatementText::InfluxQl(other) => other.to_string(),
        StatementText::Flux { text, .. }
        | StatementText::Promql { text, .. }
        | StatementText::Sql(text)
        | StatementText::Request { text, .. } => text.to_string(),
    }
}

fn now() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH);
    since_epoch.map_or(0, |since_epoch| since_epoch.as_secs().cast_signed())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record_query(recorder: &StatementRecorder, text: &str) {
        match influxql::parse_query(text) {
            Ok(query) => {
                for statement in &query.statements {
                    let text = StatementText::InfluxQl(statement);
                    let tracker = recorder.begin(text, None, &Identity::Server, Instant::now());
                    tracker.end("db", 1, 2, None);
                }
            }
            Err(error) => recorder.record_parse_error(&error),
        }
    }

    #[test]
    fn summary_never_contains_passwords() {
        let recorder = StatementRecorder::new(Some(100), None);
        for text in [
            "CREATE USER u WITH PASSWORD 'hunter2'",
            "CREATE USER u WITH PASSWORD 'hunter2' WITH ALL PRIVILEGES",
            "CREATE USER u WITH PASSWORD hunter2",
            "CREATE USER u WITH PASSWORD \"hunter2\"",
            "CREATE USER u WITH PASSWORD 'hunter2",
            "CREATE USER u PASSWORD 'hunter2'",
            "CREATE USER 'hunter2' WITH PASSWORD",
            "SET PASSWORD FOR u = 'hunter2'",
            "SET PASSWORD FOR u = hunter2",
            "SET PASSWORD u = 'hunter2'",
            "CREATE SUBSCRIPTION s ON d.rp DESTINATIONS ALL 'http://u:hunter2@h:1'",
        ] {
            record_query(&recorder, text);
        }
        let entries = recorder.entries().unwrap().collect(|_| true);
        assert!(!format!("{entries:?}").contains("hunter2"), "{entries:?}");
        assert!(entries.iter().any(|entry| entry.stmt_type == "create_user"));
        let failed = entries.iter().filter(|entry| entry.error_count > 0);
        assert!(failed.count() > 0);
    }

    #[test]
    fn sample_keeps_literals_and_normalized_query_does_not() {
        let recorder = StatementRecorder::new(Some(100), None);
        record_query(&recorder, "SELECT v FROM m WHERE a = 'b'");
        let entry = recorder.entries().unwrap().collect(|_| true).remove(0);
        assert_eq!(entry.normalized_query, "SELECT v FROM m WHERE a = ?");
        assert_eq!(entry.sample_query, "SELECT v FROM m WHERE a = 'b'");
        assert_eq!((entry.rows_returned, entry.bytes_read), (1, 2));
    }
}
