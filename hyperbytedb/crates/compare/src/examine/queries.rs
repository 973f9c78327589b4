//! Examines the statements of continuous queries and of an access log.

use std::time::Duration;

use influxql::ast::Statement;
use influxql::{parse_expr, parse_query};

use super::question::Question;
use super::schema::reading_part;
use super::{Examination, ExamineError, Options, Stage};
use crate::request::Request;

/// How far back continuous queries are computed again.
const RECENT: Duration = Duration::from_secs(6 * 3600);

impl Examination<'_> {
    pub(super) fn ask_queries(&mut self, options: &Options) -> Result<(), ExamineError> {
        let mut questions = Vec::new();
        let start = self.instant - RECENT.as_nanos() as i64;
        for (database, name, text) in &self.schema.continuous_queries {
            let range = parse_expr(&format!("time >= {start} AND time < {}", self.instant));
            let (Some(mut select), Ok(range)) = (reading_part(text), range) else {
                self.notes.push(format!(
                    "the continuous query {database}.{name} cannot be parsed: {text}"
                ));
                continue;
            };
            select.condition = match select.condition.take() {
                Some(condition) => parse_expr(&format!("({condition}) AND {range}")).ok(),
                None => Some(range),
            };
            let request = Request::query(database, "ns", &select.to_string());
            questions.push(Question {
                meaning: "The new server would compute other values.".to_string(),
                ..Question::new(
                    Stage::Queries,
                    format!("continuous query {database}.{name}"),
                    request,
                )
            });
        }
        let logged = options
            .logged
            .iter()
            .filter(|logged| !comes_last(&logged.request));
        questions.extend(logged.map(|logged| Question {
            meaning: "Somebody gets another answer.".to_string(),
            ..Question::new(
                Stage::Queries,
                format!("asked {} times", logged.count),
                logged.request.clone(),
            )
        }));
        self.ask_all(questions)
    }
}

/// Returns true for lists that the new server gets when the old one is off. The schema's notes name them.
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
