//! `ALTER MEASUREMENT`, which InfluxDB does not have.

use influxql::ast::{AlterMeasurement, MeasurementChange};
use proto::limits::FIELDS_MAX;
use query::context::QueryContext;
use query::error::QueryError;
use storage::{Change, Schema};

use super::names::measurement_not_found;
use super::renames::rename_measurement;
use crate::feed::Changes;

/// Executes `ALTER MEASUREMENT`.
///
/// # Errors
/// When the database, the measurement or a field does not exist.
pub fn alter(
    alter: &AlterMeasurement,
    forward_ns: i64,
    changes: &Changes,
    context: &QueryContext,
) -> Result<(), QueryError> {
    let database = alter.database.as_ref().unwrap_or(&context.database);
    if database.is_empty() {
        return Err(QueryError::DatabaseRequired);
    }
    match &alter.change {
        MeasurementChange::Rename(to) => {
            rename_measurement(database, (&alter.name, to), forward_ns, changes)?
        }
        MeasurementChange::DropFields(fields) => {
            if fields.len() > FIELDS_MAX {
                return Err(QueryError::Invalid(format!(
                    "{} fields: drop at most {FIELDS_MAX} in one statement",
                    fields.len()
                )));
            }
            // A name with a typing error would otherwise seem to be dropped.
            changes.look(|schema| has_fields(schema, (database, &alter.name), fields))?;
            changes.make(&Change::DropFields {
                database: database.clone(),
                measurement: alter.name.clone(),
                fields: fields.clone(),
            })?;
        }
    }
    Ok(())
}

/// Checks that a measurement has some fields, in one policy or another.
fn has_fields(
    schema: &Schema,
    (database, measurement): (&str, &str),
    fields: &[String],
) -> Result<(), QueryError> {
    schema.database(database)?;
    let tables = schema.tables_of(database, measurement);
    if tables.is_empty() {
        return Err(measurement_not_found(database, measurement));
    }
    let has_field = |name: &String| {
        let mut fields = tables.iter().flat_map(|table| table.fields());
        fields.any(|(field, _)| field == *name)
    };
    let has_tag = |name: &String| tables.iter().any(|table| table.tag_keys().contains(name));
    match fields.iter().find(|name| !has_field(name)) {
        None => Ok(()),
        Some(tag) if has_tag(tag) => Err(QueryError::Invalid(format!(
            "{tag:?} is a tag of measurement {measurement:?}, and only fields can be dropped"
        ))),
        Some(missing) => Err(QueryError::Invalid(format!(
            "field not found: {missing:?} on measurement {measurement:?}; SHOW FIELD KEYS lists its fields"
        ))),
    }
}
