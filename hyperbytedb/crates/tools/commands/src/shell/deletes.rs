//! Keeps a delete within the policy that `USE d.rp` has selected. The node applies one that names none to all policies.

use influxql::ast::{DeleteSeries, Measurement, MeasurementName, Source, Statement};
use influxql::parse_query;

use super::ShellError;

/// Checks statements that run while a policy is selected. InfluxDB's client parses these itself, too.
pub(super) fn check_for_selected_policy(text: &str, policy: &str) -> Result<(), ShellError> {
    let query = parse_query(text).map_err(|error| ShellError::Syntax(error.to_string()))?;
    let narrowed: Vec<Statement> = query
        .statements
        .iter()
        .map(|statement| narrow_to_policy(statement, policy).unwrap_or_else(|| statement.clone()))
        .collect();
    if narrowed == query.statements {
        return Ok(());
    }

    let texts: Vec<String> = narrowed.iter().map(Statement::to_string).collect();
    Err(ShellError::WideDelete(texts.join("; ")))
}

/// The `DELETE` in which each measurement without a policy has this one; `None` if the statement is no delete.
fn narrow_to_policy(statement: &Statement, policy: &str) -> Option<Statement> {
    let source = |name| {
        Source::Measurement(Measurement {
            name,
            ..Measurement::default()
        })
    };
    let mut delete = match statement {
        Statement::Delete(delete) | Statement::DropSeries(delete) => delete.clone(),
        Statement::DropMeasurement { name } => DeleteSeries {
            sources: vec![source(MeasurementName::Name(name.clone()))],
            condition: None,
        },
        _ => return None,
    };

    if delete.sources.is_empty() {
        let everything = MeasurementName::Regex("^".to_string());
        delete.sources.push(source(everything));
    }
    for source in &mut delete.sources {
        if let Source::Measurement(measurement) = source {
            measurement
                .retention_policy
                .get_or_insert_with(|| policy.to_string());
        }
    }
    Some(Statement::Delete(delete))
}
