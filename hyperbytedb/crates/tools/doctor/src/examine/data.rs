//! Checks that the new server has the same points, by comparing counts per hour and series, and first and last points.

use influxql::quote_ident;

use super::check::QueryCheck;
use super::schema::PolicySchema;
use super::{Examination, ExamineError, ExamineOptions, Stage};
use crate::request::Request;
use crate::skipped::SkippedInput;

/// The maximum number of tables to compare. Each costs the old server one request.
const MAX_TABLES: usize = 20_000;
/// The maximum number of series per measurement whose points are counted.
const MAX_SERIES: usize = 1000;
const HOUR_NS: i64 = 3600 * 1_000_000_000;

impl Examination<'_> {
    pub(super) fn compare_data(&mut self, options: &ExamineOptions) -> Result<(), ExamineError> {
        if !self.servers.has_old() {
            return Ok(());
        }

        let mut checks = Vec::new();
        let mut omitted_count = 0_usize;
        for (database, database_schema) in &self.schema.databases {
            for policy in &database_schema.policies {
                for (name, fields) in &policy.fields {
                    let Some(statements) =
                        self.build_count_statements(options, database, policy, name, fields)
                    else {
                        continue;
                    };
                    if checks.len() == MAX_TABLES {
                        omitted_count += 1;
                        continue;
                    }

                    let request = Request::query(database, "ns", &statements);
                    let name = format!("{database}.{}.{name}", policy.name);
                    checks.push(QueryCheck {
                        impact: "The servers have different points.".to_string(),
                        advice: "Copy them with `hyperbytedb migrate run`; `migrate verify` lists what is missing."
                            .to_string(),
                        ..QueryCheck::new(Stage::Data, name, request)
                    });
                }
            }
        }

        if omitted_count > 0 {
            let reason = format!("the limit is {MAX_TABLES}; select fewer databases with --db");
            self.skip(
                Stage::Data,
                SkippedInput::new(format!("{omitted_count} more measurements"), "", reason),
            );
        }

        let start_index = self.findings.len();
        self.run_checks(checks)?;
        self.require_comparison(start_index, "no points were compared");
        Ok(())
    }

    fn build_count_statements(
        &self,
        options: &ExamineOptions,
        database: &str,
        policy: &PolicySchema,
        name: &str,
        fields: &[(String, String)],
    ) -> Option<String> {
        let (field, _) = fields.first()?;
        let field = quote_ident(field);
        let quoted = quote_ident(name);
        let from = format!(
            "FROM {}.{}.{quoted}",
            quote_ident(database),
            quote_ident(&policy.name)
        );
        let end = self.cutoff - self.cutoff.rem_euclid(HOUR_NS);
        let lookback = i64::try_from(options.lookback.as_nanos()).unwrap_or(i64::MAX);
        let retained_since = match policy.duration {
            0 => i64::MIN,
            duration => self.cutoff.saturating_sub(duration).saturating_add(HOUR_NS),
        };
        let start = end.saturating_sub(lookback).max(retained_since);
        let last_hour_start = end.saturating_sub(HOUR_NS).max(retained_since);
        let retention_filter = match policy.duration {
            0 => String::new(),
            _ => format!(" WHERE time >= {retained_since}"),
        };
        Some(format!(
            "SELECT count(*) {from} WHERE time >= {start} AND time < {end} GROUP BY time(1h) fill(none); \
             SELECT count({field}) {from} WHERE time >= {last_hour_start} AND time < {end} GROUP BY * SLIMIT {MAX_SERIES}; \
             SELECT first({field}) {from}{retention_filter}; SELECT last({field}) {from}{retention_filter}"
        ))
    }
}
