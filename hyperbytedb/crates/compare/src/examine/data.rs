//! Whether the new server has the same points: counts by hour and by series, the first and the last one.

use influxql::quote_ident;

use super::question::Question;
use super::schema::Policy;
use super::{Examination, ExamineError, Options, Stage};
use crate::request::Request;
use crate::skipped::Skipped;

/// The maximum number of tables to compare. Each costs the old server one request.
const TABLES_MAX: usize = 20_000;
/// The maximum number of series per measurement whose points are counted.
const SERIES_MAX: usize = 1000;
const HOUR: i64 = 3600 * 1_000_000_000;

impl Examination<'_> {
    pub(super) fn compare_data(&mut self, options: &Options) -> Result<(), ExamineError> {
        if !self.sides.has_old() {
            return Ok(());
        }
        let mut questions = Vec::new();
        let mut left = 0_usize;
        for (database, content) in &self.schema.databases {
            for policy in &content.policies {
                for (name, fields) in &policy.fields {
                    let Some(statements) = self.count(options, database, policy, (name, fields))
                    else {
                        continue;
                    };
                    if questions.len() == TABLES_MAX {
                        left += 1;
                        continue;
                    }
                    let request = Request::query(database, "ns", &statements);
                    let name = format!("{database}.{}.{name}", policy.name);
                    questions.push(Question {
                        meaning: "The servers have different points.".to_string(),
                        advice: "Copy them with `hyperbytedb migrate run`; `migrate verify` lists what is missing.".to_string(),
                        ..Question::new(Stage::Data, name, request)
                    });
                }
            }
        }
        if left > 0 {
            let reason = format!("the limit is {TABLES_MAX}; select fewer databases with --db");
            self.skip(
                Stage::Data,
                Skipped::new(format!("{left} more measurements"), "", reason),
            );
        }
        let first = self.findings.len();
        self.ask_all(questions)?;
        self.require_comparison(first, "no points were compared");
        Ok(())
    }

    fn count(
        &self,
        options: &Options,
        database: &str,
        policy: &Policy,
        (name, fields): (&str, &[(String, String)]),
    ) -> Option<String> {
        let (field, _) = fields.first()?;
        let (field, quoted) = (quote_ident(field), quote_ident(name));
        let from = format!(
            "FROM {}.{}.{quoted}",
            quote_ident(database),
            quote_ident(&policy.name)
        );
        let end = self.instant - self.instant.rem_euclid(HOUR);
        let last = i64::try_from(options.last.as_nanos()).unwrap_or(i64::MAX);
        let kept = match policy.duration {
            0 => i64::MIN,
            duration => self.instant.saturating_sub(duration).saturating_add(HOUR),
        };
        let start = end.saturating_sub(last).max(kept);
        let hour = end.saturating_sub(HOUR).max(kept);
        let since = match policy.duration {
            0 => String::new(),
            _ => format!(" WHERE time >= {kept}"),
        };
        Some(format!(
            "SELECT count(*) {from} WHERE time >= {start} AND time < {end} GROUP BY time(1h) fill(none); \
             SELECT count({field}) {from} WHERE time >= {hour} AND time < {end} GROUP BY * SLIMIT {SERIES_MAX}; \
             SELECT first({field}) {from}{since}; SELECT last({field}) {from}{since}"
        ))
    }
}
