//! Validates the names of databases and policies, and qualifies the names in statements.

use influxql::ast::{Measurement, MeasurementName, SelectStatement, Source};
use influxql::quote_ident;
use points::TagSet;
use points::line_protocol::{DecodeOptions, FieldValue, decode, write_line};
use query::error::QueryError;
use query::expression::TextPattern;
use storage::Schema;

/// Applies InfluxDB's rule for the names of databases and retention policies.
///
/// # Errors
/// When the name is not allowed (`invalid name`).
pub fn check_name(name: &str) -> Result<(), QueryError> {
    let is_forbidden = |c: char| c.is_control() || matches!(c, '/' | '\\');
    if name.is_empty() || name == "." || name == ".." || name.contains(is_forbidden) {
        return Err(QueryError::Invalid("invalid name".to_string()));
    }
    Ok(())
}

/// Checks that line protocol can represent the measurement name.
///
/// # Errors
/// When it cannot (`invalid name`).
pub fn check_measurement_name(name: &str) -> Result<(), QueryError> {
    let mut line = Vec::new();
    let field = [("v", FieldValue::Boolean(true))];
    let round_trips = !name.contains(char::is_control)
        && write_line(&mut line, name, &TagSet::default(), field, None).is_ok()
        && matches!(
            decode(&line, &DecodeOptions::default()).batch.tables.as_slice(),
            [table] if table.measurement == name
        );
    if round_trips {
        return Ok(());
    }
    Err(QueryError::Invalid(
        "invalid name: line protocol cannot write to it; a measurement's name must not be empty, begin with #, \
         end with a backslash, or contain control characters, and is limited to 64 KiB"
            .to_string(),
    ))
}

/// Rejects a drop or delete that uses the old name of a renamed database. Otherwise it would succeed without removing
/// anything, as it does for any database that does not exist.
///
/// # Errors
/// When writes to the name are forwarded.
pub fn check_not_old_database(name: &str, schema: &Schema, now_ns: i64) -> Result<(), QueryError> {
    match schema.write_target(name, now_ns) {
        Ok(database) if database.name != name => Err(QueryError::Invalid(format!(
            "database {name:?} was renamed to {:?}: use the new name",
            database.name
        ))),
        _ => Ok(()),
    }
}

/// Like [`check_not_old_database`], but for a delete from a measurement. If a migration has stored points under the old
/// name, the delete is allowed.
///
/// # Errors
/// When writes to the name are forwarded, and it has no points of its own.
pub fn check_not_old_measurement(
    database: &str,
    name: &str,
    schema: &Schema,
    now_ns: i64,
) -> Result<(), QueryError> {
    let names = &schema.database(database)?.measurement_names;
    let has_points = || {
        let tables = schema.measurement_tables(database, name);
        tables.iter().any(|table| table.series_count() > 0)
    };
    match names.forwarded(name, now_ns) {
        Some(new_name) if !has_points() => Err(QueryError::Invalid(format!(
            "measurement {name:?} was renamed to {new_name:?}: use the new name"
        ))),
        _ => Ok(()),
    }
}

/// Adds the database and policy to every measurement in a `SELECT`, as InfluxDB does before it shows, stores or
/// executes one.
///
/// # Errors
/// When no database is given, it does not exist, or it has no default policy.
pub fn qualify_names(
    select: &mut SelectStatement,
    database: &str,
    policy: Option<&str>,
    schema: &Schema,
) -> Result<(), QueryError> {
    let mut error = None;
    visit_measurements(select, &mut |measurement| {
        if error.is_none() {
            error = qualify_measurement(measurement, database, policy, schema).err();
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
    visit_measurements(select, &mut |measurement| {
        let database = measurement.database.as_deref().unwrap_or_default();
        let policy = measurement.retention_policy.as_deref().unwrap_or_default();
        let lookup = schema.database(database).map(|d| d.policy(Some(policy)));
        if error.is_none() {
            error = match lookup {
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

/// Checks that a fully qualified `SELECT … INTO` does not write to the old name of a renamed measurement. Such writes
/// are forwarded to the new name, so an attempt to refill the old name would overwrite the original points.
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
    for old_name in names.renames_from(0).map(|rename| &rename.from) {
        if let Some(new_name) = names.forwarded(old_name, now_ns)
            && match &target.name {
                MeasurementName::Name(name) => name == old_name,
                _ => reads_measurement(select, old_name, schema),
            }
        {
            return Err(QueryError::Invalid(format!(
                "measurement {old_name:?} was renamed to {new_name:?}: write to the new name, or free the old name with \
                 DROP MEASUREMENT {}",
                quote_ident(old_name)
            )));
        }
    }
    Ok(())
}

/// Returns true if a fully qualified `SELECT` reads a measurement called `name`, in any database.
fn reads_measurement(select: &mut SelectStatement, name: &str, schema: &Schema) -> bool {
    let mut is_read = false;
    visit_measurements(select, &mut |source| {
        let database = source.database.as_deref().unwrap_or_default();
        is_read |= !schema.measurement_tables(database, name).is_empty()
            && match &source.name {
                MeasurementName::Name(source_name) => source_name == name,
                MeasurementName::Regex(pattern) => {
                    TextPattern::new(pattern).is_ok_and(|regex| regex.is_match(name))
                }
                MeasurementName::BackReference => false,
            };
    });
    is_read
}

/// The error for a statement that needs an existing measurement.
#[must_use]
pub fn measurement_not_found(database: &str, name: &str) -> QueryError {
    QueryError::Invalid(format!(
        "measurement not found: {name:?} in database {database:?}"
    ))
}

/// Visits the target first, then the sources, including those of subqueries.
pub fn visit_measurements(select: &mut SelectStatement, visit: &mut dyn FnMut(&mut Measurement)) {
    if let Some(target) = &mut select.target {
        visit(target);
    }
    for source in &mut select.sources {
        match source {
            Source::Measurement(measurement) => visit(measurement),
            Source::Subquery(inner) => visit_measurements(inner, visit),
        }
    }
}

fn qualify_measurement(
    measurement: &mut Measurement,
    database: &str,
    policy: Option<&str>,
    schema: &Schema,
) -> Result<(), QueryError> {
    if measurement.name == MeasurementName::Name(String::new()) {
        return Err(QueryError::Invalid("invalid measurement".to_string()));
    }
    let non_empty = |name: &Option<String>| name.clone().filter(|name| !name.is_empty());
    let database = non_empty(&measurement.database).unwrap_or_else(|| database.to_string());
    if database.is_empty() {
        return Err(QueryError::DatabaseRequired);
    }
    let record = schema.database(&database)?;
    if non_empty(&measurement.retention_policy).is_none() {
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
    fn unwritable_measurement_names_are_rejected() {
        for valid in ["m", "a b,c=d", "a#", "\"", "a\\b", "°C"] {
            assert!(check_measurement_name(valid).is_ok(), "{valid}");
        }
        for invalid in ["", "#a", "a\\", "a\nb", &"x".repeat(65_535)] {
            assert!(check_measurement_name(invalid).is_err(), "{invalid:?}");
        }
    }

    #[test]
    fn path_like_names_are_rejected() {
        for valid in ["db", "a b", "ä", "...", "a.b"] {
            assert!(check_name(valid).is_ok(), "{valid}");
        }
        for invalid in ["", ".", "..", "a/b", "a\\b", "a\nb"] {
            assert!(check_name(invalid).is_err(), "{invalid:?}");
        }
    }
}
