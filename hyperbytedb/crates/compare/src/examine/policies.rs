//! Checks whether `SHOW SERIES` differs only by the series of other retention policies.
//!
//! With the tsi1 index, InfluxDB lists the series of the default policy unless the statement names one. With the
//! in-memory index it lists those of all policies, as HyperbyteDB does. Excusing every additional series would hide real
//! differences, so the new server is queried again for the default policy only, and must then match InfluxDB.

use influxql::ast::{Measurement, MeasurementName, Source, Statement};
use influxql::parse_query;

use super::schema::Schema;
use super::{Examination, ExamineError, Side};
use crate::request::{Request, Response};
use crate::rules::SERIES_OF_OTHER_POLICIES;
use crate::verdict::{Verdict, compare};

impl Examination<'_> {
    /// The verdict, if other retention policies explain why the new server's response differs from `old`.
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
        // Compares using the original request, because a rule excuses missing series when a statement names a policy.
        let mut rules = match compare(request, old, &new) {
            Verdict::Same => Vec::new(),
            Verdict::Harmless(rules) => rules,
            _ => return Ok(None),
        };
        rules.push(&SERIES_OF_OTHER_POLICIES);
        Ok(Some(Verdict::Harmless(rules)))
    }
}

/// The request with the default policy named in each `SHOW SERIES`. `None` if that changes nothing.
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
