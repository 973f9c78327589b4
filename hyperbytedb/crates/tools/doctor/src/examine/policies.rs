//! Checks whether two `SHOW SERIES` results differ only because one includes series from other retention policies.
//!
//! With the tsi1 index, InfluxDB lists only the series of the default policy, unless the statement names a policy. With
//! the in-memory index, it lists the series of all policies, as HyperbyteDB does.
//!
//! Accepting every extra series would hide real differences. Instead, the new server is queried again for the default
//! policy only, and that result must match InfluxDB's.

use influxql::ast::{Measurement, MeasurementName, Source, Statement};
use influxql::parse_query;

use super::schema::Schema;
use super::{Examination, ExamineError, Side};
use crate::request::{Request, Response};
use crate::rules::SERIES_OF_OTHER_POLICIES;
use crate::verdict::{Verdict, compare};

impl Examination<'_> {
    /// Returns a harmless verdict if series from other retention policies explain the difference from `old`.
    pub(super) fn explain_by_policies(
        &mut self,
        request: &Request,
        old: &Response,
    ) -> Result<Option<Verdict>, ExamineError> {
        let Some(narrowed) = with_default_policy(request, &self.schema) else {
            return Ok(None);
        };
        let Ok(new) = self.servers.send(Side::New, &narrowed)? else {
            return Ok(None);
        };
        // Compare under the original request. The narrowed one names a policy, so a rule would excuse missing series.
        let mut rules = match compare(request, old, &new) {
            Verdict::Same => Vec::new(),
            Verdict::Harmless(rules) => rules,
            _ => return Ok(None),
        };
        rules.push(&SERIES_OF_OTHER_POLICIES);
        Ok(Some(Verdict::Harmless(rules)))
    }
}

/// Rewrites each `SHOW SERIES` in a request to name the default policy. Returns `None` if that changes nothing.
fn with_default_policy(request: &Request, schema: &Schema) -> Option<Request> {
    let original = parse_query(&request.statements()?).ok()?;
    let mut query = original.clone();
    for statement in &mut query.statements {
        let Statement::ShowSeries(show) = statement else {
            continue;
        };
        let database = show.database.clone().or_else(|| request.parameter("db"))?;
        let policy = schema.databases.get(&database)?.policy(None)?;
        if show.sources.is_empty() {
            show.sources.push(Source::Measurement(Measurement {
                name: MeasurementName::Regex(".+".to_string()),
                ..Measurement::default()
            }));
        }
        for source in &mut show.sources {
            if let Source::Measurement(measurement) = source {
                measurement
                    .retention_policy
                    .get_or_insert_with(|| policy.name.clone());
            }
        }
    }
    (query != original).then(|| request.with_statements(&query.to_string()))
}
