//! Examines the statements of continuous queries and of an access log.

use std::time::Duration;

use influxql::ast::Statement;
use influxql::{parse_expr, parse_query};

use super::check::QueryCheck;
use super::schema::select_without_into;
use super::{Examination, ExamineError, ExamineOptions, Stage};
use crate::request::Request;
use crate::skipped::SkippedInput;

/// How far back continuous queries are computed again.
const LOOKBACK: Duration = Duration::from_secs(6 * 3600);

impl Examination<'_> {
    pub(super) fn check_continuous_queries(&mut self) -> Result<(), ExamineError> {
        let mut checks = Vec::new();
        let start = self.cutoff - LOOKBACK.as_nanos() as i64;
        for (database, name, text) in self.schema.continuous_queries.clone() {
            let name = format!("continuous query {database}.{name}");
            let range = parse_expr(&format!("time >= {start} AND time < {}", self.cutoff));
            let (Some(mut select), Ok(range)) = (select_without_into(&text), range) else {
                self.skip(
                    Stage::Queries,
                    SkippedInput::new(name, text, "it cannot be parsed"),
                );
                continue;
            };
            select.condition = match select.condition.take() {
                Some(condition) => parse_expr(&format!("({condition}) AND {range}")).ok(),
                None => Some(range),
            };
            let request = Request::query(&database, "ns", &select.to_string());
            checks.push(QueryCheck {
                impact: "The new server would compute different values.".to_string(),
                ..QueryCheck::new(Stage::Queries, name, request)
            });
        }
        self.run_checks(checks)
    }

    pub(super) fn replay_access_log(
        &mut self,
        options: &ExamineOptions,
    ) -> Result<(), ExamineError> {
        let Some(log) = &options.access_log else {
            return Ok(());
        };
        let start_index = self.findings.len();
        for skipped in &log.skipped {
            self.skip(Stage::Queries, skipped.clone());
        }
        let (deferred, queries): (Vec<_>, Vec<_>) = log
            .queries
            .iter()
            .partition(|logged| lists_deferred_objects(&logged.request));
        for (count, action) in [
            (log.write_count, "change data or the schema"),
            (
                deferred.iter().map(|logged| logged.count).sum(),
                "list continuous queries or subscriptions, which are migrated last",
            ),
        ] {
            if count > 0 {
                self.notes.push(format!(
                    "access log: requests that {action} are not replayed ({count})"
                ));
            }
        }
        let checks = queries.into_iter().map(|logged| QueryCheck {
            impact: "The client that sends this query would get a different result.".to_string(),
            ..QueryCheck::new(
                Stage::Queries,
                format!("access log, {} ×", logged.count),
                logged.request.clone(),
            )
        });
        self.replay(checks.collect())?;
        self.require_comparison(start_index, "no query of the access log was compared");
        Ok(())
    }

    /// Replays the user's queries, except those that read a database that is excluded from the examination.
    pub(super) fn replay(&mut self, checks: Vec<QueryCheck>) -> Result<(), ExamineError> {
        let mut selected_checks = Vec::new();
        for check in checks {
            match self.schema.ignored_database(&check.request) {
                None => selected_checks.push(check),
                Some(system_databases::INTERNAL) => {
                    let query = check.request.statements().unwrap_or_default();
                    let reason = "it reads _internal, which HyperbyteDB does not have; its metrics are at /metrics";
                    self.skip(check.stage, SkippedInput::new(check.name, query, reason));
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
        self.run_checks(selected_checks)
    }
}

/// Returns true if the request lists objects that are migrated last, after the old server is stopped.
fn lists_deferred_objects(request: &Request) -> bool {
    let statements = request
        .statements()
        .and_then(|text| parse_query(&text).ok());
    statements.is_some_and(|query| {
        let is_deferred_list = |statement: &Statement| {
            matches!(
                statement,
                Statement::ShowContinuousQueries | Statement::ShowSubscriptions
            )
        };
        query.statements.iter().any(is_deferred_list)
    })
}
