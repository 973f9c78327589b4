//! Examines the queries of dashboards, for an hour, a day and a week.

use influxql::ast::MeasurementName;
use influxql::parse_query;

use super::question::Question;
use super::schema::measurements;
use super::{Examination, ExamineError, Options, Stage};
use crate::dashboard::{Dashboard, Values, VariableKind, built_in, filled, values_in};
use crate::request::Request;

/// The ranges of time in milliseconds.
const RANGES: [(&str, i64); 3] = [
    ("1 h", 3_600_000),
    ("24 h", 86_400_000),
    ("7 d", 604_800_000),
];
/// Questions of all dashboards together.
const QUESTIONS_MAX: usize = 5000;

impl Examination<'_> {
    pub(super) fn ask_as_dashboards(&mut self, options: &Options) -> Result<(), ExamineError> {
        let mut questions = Vec::new();
        let mut others = 0;
        let mut left = 0;
        for dashboard in &options.dashboards {
            others += dashboard.others;
            let variables = self.resolve(dashboard)?;
            for (range, length) in RANGES {
                for panel in &dashboard.panels {
                    let end = self.instant / 1_000_000;
                    let mut values =
                        built_in(end - length, end, &filled(&panel.interval, &variables));
                    // `$interval` may be a variable of the dashboard.
                    values.extend(variables.clone());
                    for query in &panel.queries {
                        if questions.len() == QUESTIONS_MAX {
                            left += 1;
                            continue;
                        }
                        let text = filled(query, &values);
                        let request = Request::query(&self.database_for(&text), "ms", &text);
                        let name = format!("{} / {} ({range})", dashboard.title, panel.title);
                        questions.push(Question {
                            meaning: "This panel shows something else.".to_string(),
                            ..Question::new(Stage::Dashboards, name, request)
                        });
                    }
                }
            }
        }
        for (count, what) in [
            (others, "ask in other languages or other databases"),
            (left, "were too many"),
        ] {
            if count > 0 {
                self.notes.push(format!(
                    "{count} queries of dashboards were not asked: they {what}"
                ));
            }
        }
        self.ask_all(questions)
    }

    /// The values of a dashboard's variables, by asking the leading server in turn: one may need another's.
    fn resolve(&mut self, dashboard: &Dashboard) -> Result<Values, ExamineError> {
        let end = self.instant / 1_000_000;
        let own = built_in(end - RANGES[1].1, end, "");
        let mut values = Values::new();
        for variable in &dashboard.variables {
            let found = match &variable.kind {
                VariableKind::Fixed(fixed) => fixed.clone(),
                VariableKind::Query(query) => {
                    let known = own.clone().into_iter().chain(values.clone()).collect();
                    let text = filled(query, &known);
                    let request = Request::query(&self.database_for(&text), "ms", &text);
                    let side = self.sides.leading();
                    let answer = self.sides.ask(side, &request)?;
                    let answer = answer
                        .ok()
                        .and_then(|reply| serde_json::from_slice(&reply.body).ok());
                    values_in(&answer.unwrap_or_default())
                }
            };
            values.insert(variable.name.clone(), variable.choose(&found));
        }
        Ok(values)
    }

    /// The database that has what a query reads. Dashboards name a data source instead, which only Grafana knows.
    fn database_for(&self, text: &str) -> String {
        let query = parse_query(text).unwrap_or_default();
        let mut names =
            measurements(&query)
                .into_iter()
                .filter_map(|measurement| match &measurement.name {
                    MeasurementName::Name(name) => Some(name),
                    _ => None,
                });
        let found = names.find_map(|name| self.schema.database_of(name));
        let first = || self.schema.databases.keys().next().map(String::as_str);
        found.or_else(first).unwrap_or_default().to_string()
    }
}
