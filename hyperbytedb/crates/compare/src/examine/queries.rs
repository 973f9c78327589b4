//! Examines the statements of continuous queries and of an access log.

use std::time::Duration;

use influxql::ast::Statement;
use influxql::{parse_expr, parse_query};

use super::question::Question;
use super::schema::{INTERNAL, reading_part};
use super::{Examination, ExamineError, Options, Stage};
use crate::request::Request;
use crate::skipped::Skipped;

/// How far back continuous queries are computed again.
const RECENT: Duration = Duration::from_secs(6 * 3600);

impl Examination<'_> {
    pub(super) fn ask_continuous_queries(&mut self) -> Result<(), ExamineError> {
        let mut questions = Vec::new();
        let start = self.instant - RECENT.as_nanos() as i64;
        for (database, name, text) in self.schema.continuous_queries.clone() {
            let name = format!("continuous query {database}.{name}");
            let range = parse_expr(&format!("time >= {start} AND time < {}", self.instant));
            let (Some(mut select), Ok(range)) = (reading_part(&text), range) else {
                self.skip(
                    Stage::Queries,
                    Skipped::new(name, text, "it cannot be parsed"),
                );
                continue;
            };
            select.condition = match select.condition.take() {
                Some(condition) => parse_expr(&format!("({condition}) AND {range}")).ok(),
                None => Some(range),
            };
            let request = Request::query(&database, "ns", &select.to_string());
            questions.push(Question {
                meaning: "The new server would compute different values.".to_string(),
                ..Question::new(Stage::Queries, name, request)
            });
        }
        self.ask_all(questions)
    }

    pub(super) fn replay_access_log(&mut self, options: &Options) -> Result<(), ExamineError> {
        let Some(log) = &options.access_log else {
            return Ok(());
        };
        let first = self.findings.len();
        for skipped in &log.skipped {
            self.skip(Stage::Queries, skipped.clone());
        }
        let (deferred, queries): (Vec<_>, Vec<_>) = log
            .queries
            .iter()
            .partition(|logged| comes_last(&logged.request));
        for (count, what) in [
            (log.writes, "change data or the schema"),
            (
                deferred.iter().map(|logged| logged.count).sum(),
                "list continuous queries or subscriptions, which are migrated last",
            ),
        ] {
            if count > 0 {
                self.notes.push(format!(
                    "access log: requests that {what} are not replayed ({count})"
                ));
            }
        }
        let questions = queries.into_iter().map(|logged| Question {
            meaning: "The client that sends this query would get a different result.".to_string(),
            ..Question::new(
                Stage::Queries,
                format!("access log, {} ×", logged.count),
                logged.request.clone(),
            )
        });
        self.replay(questions.collect())?;
        self.require_comparison(first, "no query of the access log was compared");
        Ok(())
    }

    /// Sends queries that come from the user, except those that read a database which is not examined.
    pub(super) fn replay(&mut self, questions: Vec<Question>) -> Result<(), ExamineError> {
        let mut examined = Vec::new();
        for question in questions {
            match self.schema.ignored_database(&question.request) {
                None => examined.push(question),
                Some(INTERNAL) => {
                    let query = question.request.statements().unwrap_or_default();
                    let reason = "it reads _internal, which HyperbyteDB does not have; its metrics are at /metrics";
                    self.skip(question.stage, Skipped::new(question.name, query, reason));
                }
                Some(database) => {
                    let note = format!(
                        "queries of the database {database} are not replayed, since it is not selected"
                    );
                    if !self.notes.contains(&note) {
                        self.notes.push(note);
                    }
                }
            }
        }
        self.ask_all(examined)
    }
}

/// Returns true if the request lists objects that are migrated last, after the old server is stopped.
fn comes_last(request: &Request) -> bool {
    let statements = request
        .statements()
        .and_then(|text| parse_query(&text).ok());
    statements.is_some_and(|query| {
        let is_such = |statement: &Statement| {
            matches!(
                statement,
                Statement::ShowContinuousQueries | Statement::ShowSubscriptions
            )
        };
        query.statements.iter().any(is_such)
    })
}
