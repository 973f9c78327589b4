//! Validates the names of databases and policies, and qualifies the names in statements.

use influxql::ast::{Measurement, MeasurementName, SelectStatement, Source};
use influxql::quote_ident;
use query::error::QueryError;
use query::expression::compile_regex;
use storage::Schema;

/// Applies InfluxDB's rule for the names of databases and retention policies.
///
/// # Errors
/// When the name is not allowed (`invalid name`).
pub fn check_name(name: &str) -> Result<(), QueryError> {
    let forbidden = |c: char| c.is_control() || matches!(c, '/' | '\\');
    if name.is_empty() || name == "." || name == ".." || name.contains(forbidden) {
        return Err(QueryError::Invalid("invalid name".to_string()));
    }
    Ok(())
}

/// Adds the database and policy to every measurement in a `SELECT`, as InfluxDB does before it shows, stores or
/// executes one.
///
/// # Errors
/// When no database is given, it does not exist, or it has no default policy.
pub fn complete_names(
    select: &mut SelectStatement,
    database: &str,
    policy: Option<&str>,
    schema: &Schema,
) -> Result<(), QueryError> {
    let mut error = None;
    each_measurement(select, &mut |measurement| {
        if error.is_none() {
            error = complete(measurement, database, policy, schema).err();
        }
    });
    error.map_or(Ok(()), Err)
}

/// Checks that all policies in a fully qualified `SELECT` exist.
///
/// # Errors
/// When a policy does not exist. The error names the first one.
pub fn check_policies(select: &mut SelectStatement, schema: &Schema) -> Result<(), QueryError> {
    let mut error = None;
    each_measurement(select, &mut |measurement| {
        let database = measurement.database.as_deref().unwrap_or_default();
        let policy = measurement.retention_policy.as_deref().unwrap_or_default();
        let found = schema.database(database).map(|d| d.policy(Some(policy)));
        if error.is_none() {
            error = match found {
                Err(missing) => Some(missing.into()),
                Ok(Err(_)) => Some(QueryError::Invalid(format!(
                    "retention policy not found: {database}.{policy}"
                ))),
                Ok(Ok(_)) => None,
            };
        }
    });
    error.map_or(Ok(()), Err)
}

/// Checks that a fully qualified `SELECT … INTO` does not write to an old name. Whoever moves a measurement aside and
/// fills its name anew would otherwise overwrite the original.
///
/// # Errors
/// When writes to the target are forwarded.
pub fn check_target(
    select: &mut SelectStatement,
    schema: &Schema,
    now_ns: i64,
) -> Result<(), QueryError> {
    let Some(target) = select.target.clone() else {
        return Ok(());
    };
    let names = &schema
        .database(&target.database.unwrap_or_default())?
        .measurement_names;
    for old in names.renames().iter().map(|rename| &rename.from) {
        if let Some(new) = names.forwarded(old, now_ns)
            && match &target.name {
                MeasurementName::Name(name) => name == old,
                _ => reads(select, old, schema),
            }
        {
            return Err(QueryError::Invalid(format!(
                "measurement {old:?} was renamed to {new:?}: write into that, or free the old name with \
                 DROP MEASUREMENT {}",
                quote_ident(old)
            )));
        }
    }
    Ok(())
}

/// Returns true if a fully qualified `SELECT` reads a measurement with a name, in any database.
fn reads(select: &mut SelectStatement, name: &str, schema: &Schema) -> bool {
    let mut found = false;
    each_measurement(select, &mut |source| {
        let database = source.database.as_deref().unwrap_or_default();
        found |= !schema.tables_of(database, name).is_empty()
            && match &source.name {
                MeasurementName::Name(own) => own == name,
                MeasurementName::Regex(pattern) => {
                    compile_regex(pattern).is_ok_and(|own| own.is_match(name))
                }
                MeasurementName::BackReference => false,
            };
    });
    found
}

/// The error for a statement that needs an existing measurement.
#[must_use]
pub fn measurement_not_found(database: &str, name: &str) -> QueryError {
    QueryError::Invalid(format!(
        "measurement not found: {name:?} in database {database:?}"
    ))
}

/// Visits the target first, then the sources, including those of subqueries.
pub fn each_measurement(select: &mut SelectStatement, visit: &mut dyn FnMut(&mut Measurement)) {
    if let Some(target) = &mut select.target {
        visit(target);
    }
    for source in &mut select.sources {
        match source {
            Source::Measurement(measurement) => visit(measurement),
            Source::Subquery(inner) => each_measurement(inner, visit),
        }
    }
}

fn complete(
    measurement: &mut Measurement,
    database: &str,
    policy: Option<&str>,
    schema: &Schema,
) -> Result<(), QueryError> {
    if measurement.name == MeasurementName::Name(String::new()) {
        return Err(QueryError::Invalid("invalid measurement".to_string()));
    }
    let given = |name: &Option<String>| name.clone().filter(|name| !name.is_empty());
    let database = given(&measurement.database).unwrap_or_else(|| database.to_string());
    if database.is_empty() {
        return Err(QueryError::DatabaseRequired);
    }
    let record = schema.database(&database)?;
    if given(&measurement.retention_policy).is_none() {
        let policy = policy.filter(|policy| !policy.is_empty());
        let policy = policy.unwrap_or(&record.default_policy);
        if policy.is_empty() {
            return Err(QueryError::Invalid(format!(
                "default retention policy not set for: {database}"
            )));
        }
        measurement.retention_policy = Some(policy.to_string());
    }
    measurement.database = Some(database);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_would_be_paths_are_refused() {
        for good in ["db", "a b", "ä", "...", "a.b"] {
            assert!(check_name(good).is_ok(), "{good}");
        }
        for bad in ["", ".", "..", "a/b", "a\\b", "a\nb"] {
            assert!(check_name(bad).is_err(), "{bad:?}");
        }
    }
}
