//! Refuses statements that would remove other points than those that a `SELECT` shows under the same names.
//!
//! Drops act on real databases and policies, while a mapping may lead their names to other buckets.

use auth::deletes_from_default_bucket;
use influxql::ast::{MeasurementChange, Statement};
use query::context::QueryContext;
use query::error::QueryError;
use storage::{Database, Schema};

use super::names::check_not_old_database;

/// Checks a statement of a client that uses mappings.
///
/// # Errors
/// When a mapping diverts the name of a drop, or a `DELETE` needs a default bucket that is missing or not the request's.
pub(super) fn check_removal(
    statement: &Statement,
    context: &QueryContext,
    schema: &Schema,
) -> Result<(), QueryError> {
    let current = &context.database;
    match statement {
        // Dropping the old name of a renamed database only ends its forwarding.
        Statement::DropDatabase { name }
            if check_not_old_database(name, schema, context.now_ns).is_ok() =>
        {
            check_database(name, schema)
        }
        Statement::DropMeasurement { .. } => check_database(current, schema),
        Statement::AlterMeasurement(alter)
            if matches!(alter.change, MeasurementChange::DropFields(_)) =>
        {
            check_database(alter.database.as_ref().unwrap_or(current), schema)
        }
        Statement::DropRetentionPolicy { name, database } => check_policy(database, name, schema),
        Statement::Delete(delete) if deletes_from_default_bucket(delete, current, schema) => {
            check_default_bucket(current, context.policy.as_deref(), schema)
        }
        _ => Ok(()),
    }
}

/// A `SELECT` follows the request's policy. If that is another bucket, the delete would hit points that it does not show.
fn check_default_bucket(
    database: &str,
    request_policy: Option<&str>,
    schema: &Schema,
) -> Result<(), QueryError> {
    let Some(default) = schema.resolve_names(database, None) else {
        return Err(QueryError::Invalid(format!(
            "default retention policy not set for: {database}; use DELETE FROM policy.measurement"
        )));
    };

    let shows_another_bucket =
        schema
            .resolve_names(database, request_policy)
            .is_some_and(|shown| {
                shown.database.name != default.database.name
                    || shown.policy.name != default.policy.name
            });
    if shows_another_bucket {
        return Err(QueryError::Invalid(format!(
            "this DELETE would reach the default bucket of {database}, but rp names another; use DELETE FROM \
             policy.measurement"
        )));
    }
    Ok(())
}

/// A mapping that only adds a policy name hides nothing, and one within the database leads to points that are dropped too.
fn check_database(name: &str, schema: &Schema) -> Result<(), QueryError> {
    let leads_elsewhere = |policy: Option<&str>| {
        schema
            .resolve_names(name, policy)
            .is_some_and(|bucket| bucket.database.name != name)
    };
    let has_hidden_policy = schema
        .databases
        .get(name)
        .into_iter()
        .flat_map(Database::buckets)
        .any(|bucket| leads_elsewhere(Some(&bucket.policy.name)));

    if has_hidden_policy || leads_elsewhere(None) {
        return Err(diverted_error(name));
    }
    Ok(())
}

fn check_policy(database: &str, policy: &str, schema: &Schema) -> Result<(), QueryError> {
    let is_diverted = schema
        .mappings_for_database(database)
        .any(|(mapping, bucket)| {
            mapping.policy == policy
                && (bucket.database.name != database || bucket.policy.name != policy)
        });

    if is_diverted {
        return Err(diverted_error(&format!("{database}.{policy}")));
    }
    Ok(())
}

/// It does not name the other bucket, on which the user may have no right. Nor does it advise removing the mapping,
/// because the statement would then drop the points that the mapping hides.
fn diverted_error(name: &str) -> QueryError {
    QueryError::Invalid(format!(
        "a mapping leads {name:?} to another bucket, and DROP does not follow mappings: use that bucket's own name. \
         `hyperbytedb influx v1 dbrp list` shows the id of the mapping's bucket, and \
         `hyperbytedb influx bucket list --id ID` shows its name"
    ))
}
