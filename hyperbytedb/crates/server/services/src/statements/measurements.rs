//! `ALTER MEASUREMENT`, which InfluxDB does not have.

use std::time::Instant;

use change_log::Actor;
use influxql::ast::{AlterField, AlterMeasurement, DataType, MeasurementChange};
use points::FieldType;
use points::calendar::rfc3339;
use points::special::{SPECIAL_FIELD, VALUE_FIELD};
use proto::limits::MAX_FIELDS;
use query::context::QueryContext;
use query::error::QueryError;
use query::output::SeriesChunk;
use query::output::table::{TableBuilder, count_cell};
use replication::SchemaChanger;
use storage::{
    CastReport, DeclaredType, Engine, FieldChange, LossyValue, Schema, SchemaChange, TimeSpan,
};

use super::names::measurement_not_found;
use super::renames::rename_measurement;

/// Executes `ALTER MEASUREMENT`. After a rename, writes to the old name are forwarded for `forward_ns`.
///
/// # Errors
/// When the database, the measurement or a field does not exist, or the change is refused.
pub fn alter(
    alter: &AlterMeasurement,
    forward_ns: i64,
    engine: &Engine,
    changes: &SchemaChanger,
    actor: &Actor,
    context: &QueryContext,
) -> Result<Vec<SeriesChunk>, QueryError> {
    let database = alter.database.as_ref().unwrap_or(&context.database);
    if database.is_empty() {
        return Err(QueryError::DatabaseRequired);
    }

    match &alter.change {
        MeasurementChange::AlterField(field) => {
            let report = alter_field(
                database,
                &alter.name,
                field,
                engine,
                changes,
                actor,
                context,
            )?;
            let mut table = TableBuilder::new("result", &["cast", "rounded", "changed", "hidden"]);
            table.push(
                [report.cast, report.rounded, report.changed, report.hidden]
                    .map(count_cell)
                    .into(),
            );
            return Ok(vec![table.finish()]);
        }
        MeasurementChange::DropFields(fields) => {
            let fields = with_special_field(engine, database, &alter.name, fields);
            drop_fields(database, &alter.name, &fields, changes, actor)?
        }
        MeasurementChange::Rename(to) => {
            rename_measurement(
                database,
                &alter.name,
                to,
                forward_ns,
                engine,
                changes,
                actor,
            )?;
        }
    }
    Ok(Vec::new())
}

/// Checks that clients can write values of the field type that the statement declares.
///
/// # Errors
/// When the type is `unsigned` and the server rejects unsigned integers.
pub fn check_writable_type(
    alter: &AlterMeasurement,
    accepts_unsigned: bool,
) -> Result<(), QueryError> {
    match &alter.change {
        MeasurementChange::AlterField(field)
            if field.data_type == DataType::Unsigned && !accepts_unsigned =>
        {
            Err(QueryError::Invalid(format!(
                "field {:?} would become unwritable: unsigned integers are rejected unless write.unsigned_integers = true",
                field.name
            )))
        }
        _ => Ok(()),
    }
}

/// Changes the type of a field and reports the effect on its values. A lossy change requires `FORCE`.
fn alter_field(
    database: &str,
    measurement: &str,
    field: &AlterField,
    engine: &Engine,
    changes: &SchemaChanger,
    actor: &Actor,
    context: &QueryContext,
) -> Result<CastReport, QueryError> {
    let name = &field.name;
    if name == SPECIAL_FIELD {
        return Err(QueryError::Invalid(format!(
            "field {name:?} has Prometheus's stale markers, NaN and infinity, and cannot change its type; DROP FIELD removes them"
        )));
    }

    let type_name = field.data_type.name();
    let field_type = FieldType::from_name(type_name)
        .ok_or_else(|| QueryError::Invalid(format!("{type_name} is not a field type")))?;
    changes.check_duty(replication::Duty::ReadPoints)?;

    let started = Instant::now();
    let tables = changes.resolve(|schema| {
        check_fields_exist(schema, database, measurement, std::slice::from_ref(name))?;
        Ok(schema.measurement_tables(database, measurement))
    })?;

    // Ignore the query timeout: scanning a field with years of values would always exceed it.
    let context = QueryContext {
        deadline: None,
        ..context.clone()
    };
    let mut report = CastReport::default();
    for table in &tables {
        if let Some(view) = engine.read_view(&table.name(), TimeSpan::ALL)? {
            report.add(view, name, field_type, || context.check())?;
        }
    }

    for table in &tables {
        engine.with_schema(|schema| schema.check_not_renamed(&table.name(), started))?;
    }

    if !field.force && !report.examples.is_empty() {
        let examples: Vec<String> = report.examples.iter().map(format_lossy_value).collect();
        return Err(QueryError::Invalid(format!(
            "the type {field_type} would change {} and hide {} of the values of field {name:?}, such as {}; add FORCE \
             to accept this (the stored values are not modified)",
            report.changed,
            report.hidden,
            examples.join(", ")
        )));
    }

    changes.apply(
        &SchemaChange::AlterField(FieldChange {
            database: database.to_string(),
            measurement: measurement.to_string(),
            field: name.clone(),
            declared: DeclaredType(field_type),
        }),
        actor,
    )?;
    Ok(report)
}

/// Formats a value with its time and tags, so that the user can query it.
fn format_lossy_value(lossy: &LossyValue) -> String {
    let time = rfc3339(lossy.time);
    let tags = lossy
        .tags
        .0
        .iter()
        .map(|(key, value)| format!("{key}={value}"));
    let location: Vec<String> = [time].into_iter().chain(tags).collect();
    format!("{:?} ({})", lossy.value, location.join(" "))
}

/// Adds the field of Prometheus' markers to fields that include `value`. The markers would otherwise keep series alive that
/// have no values, and no list would show why.
fn with_special_field(
    engine: &Engine,
    database: &str,
    measurement: &str,
    fields: &[String],
) -> Vec<String> {
    let is_named = |name: &str| fields.iter().any(|field| field == name);
    let has_special_field = || {
        engine
            .with_schema(|schema| schema.measurement_tables(database, measurement))
            .iter()
            .flat_map(|table| table.fields())
            .any(|(field, _)| field == SPECIAL_FIELD)
    };

    let mut all = fields.to_vec();
    if is_named(VALUE_FIELD) && !is_named(SPECIAL_FIELD) && has_special_field() {
        all.push(SPECIAL_FIELD.to_string());
    }
    all
}

fn drop_fields(
    database: &str,
    measurement: &str,
    fields: &[String],
    changes: &SchemaChanger,
    actor: &Actor,
) -> Result<(), QueryError> {
    if fields.len() > MAX_FIELDS {
        return Err(QueryError::Invalid(format!(
            "too many fields ({}): drop at most {MAX_FIELDS} in one statement",
            fields.len()
        )));
    }

    // Otherwise, dropping a misspelled field would appear to succeed. A metric that has only markers lacks `value`.
    let mut required = fields.to_vec();
    if fields.iter().any(|field| field == SPECIAL_FIELD) {
        required.retain(|field| field != VALUE_FIELD);
    }
    changes.resolve(|schema| check_fields_exist(schema, database, measurement, &required))?;

    Ok(changes.apply(
        &SchemaChange::DropFields {
            database: database.to_string(),
            measurement: measurement.to_string(),
            fields: fields.to_vec(),
        },
        actor,
    )?)
}

/// Checks that a measurement has each of `fields` in at least one policy.
fn check_fields_exist(
    schema: &Schema,
    database: &str,
    measurement: &str,
    fields: &[String],
) -> Result<(), QueryError> {
    let record = schema.database(database)?;
    let tables = schema.measurement_tables(database, measurement);
    let has_field = |name: &String| {
        let mut fields = tables.iter().flat_map(|table| table.fields());
        // A declared type outlives the last value of its field.
        fields.any(|(field, _)| field == *name) || record.declared_type(measurement, name).is_some()
    };
    let has_tag = |name: &String| tables.iter().any(|table| table.tag_keys().contains(name));
    match fields.iter().find(|name| !has_field(name)) {
        None => Ok(()),
        Some(_) if tables.is_empty() => Err(measurement_not_found(database, measurement)),
        Some(tag) if has_tag(tag) => Err(QueryError::Invalid(format!(
            "{tag:?} is a tag of measurement {measurement:?}, and only fields can be altered or dropped"
        ))),
        Some(missing) => Err(QueryError::Invalid(format!(
            "field not found: {missing:?} on measurement {measurement:?}; SHOW FIELD KEYS lists its fields"
        ))),
    }
}
