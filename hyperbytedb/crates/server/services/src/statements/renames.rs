//! `ALTER DATABASE` and `ALTER MEASUREMENT … RENAME TO`.

use change_log::Actor;
use influxql::ast::{CreateContinuousQuery, MeasurementName, SelectStatement, Statement};
use influxql::{parse_statement, quote_ident};
use plumbing::shell::shell_flag;
use query::error::{ConflictKind, QueryError};
use replication::SchemaChanger;
use storage::{
    BackfillState, Engine, MeasurementRename, NameChange, QueryEdit, Schema, SchemaChange,
};

use super::names::{check_measurement_name, check_name, measurement_not_found, visit_measurements};

/// Renames a database. Writes to the old name are forwarded for `forward_ns`.
///
/// # Errors
/// When the database does not exist, the new name is invalid or taken, or a backfill uses the database.
pub fn rename_database(
    from: &str,
    to: &str,
    forward_ns: i64,
    changes: &SchemaChanger,
    actor: &Actor,
) -> Result<(), QueryError> {
    check_name(to)?;
    let rename = |name: &mut String| {
        if name == from {
            *name = to.to_string();
        }
    };
    changes.catch_up()?;
    let queries = changes.resolve(|schema| {
        schema.database(from)?;
        edit_queries(schema, |query| {
            rename(&mut query.database);
            visit_measurements(&mut query.select, &mut |measurement| {
                measurement.database.iter_mut().for_each(rename);
            });
            Ok(())
        })
    })?;
    let from = from.to_string();
    let to = to.to_string();
    Ok(changes.apply(
        &SchemaChange::RenameDatabase(NameChange {
            from,
            to,
            forward_ns,
            queries,
        }),
        actor,
    )?)
}

/// Renames a measurement in all policies. Writes to the old name are forwarded for `forward_ns`.
///
/// # Errors
/// When the measurement does not exist, the new name is invalid or taken, or a backfill uses the measurement.
pub fn rename_measurement(
    database: &str,
    from: &str,
    to: &str,
    forward_ns: i64,
    engine: &Engine,
    changes: &SchemaChanger,
    actor: &Actor,
) -> Result<(), QueryError> {
    check_measurement_name(to)?;
    // A node that is not fully synced cannot know whether the name is free.
    changes.check_duty(replication::Duty::ReadPoints)?;
    changes.catch_up()?;
    let rename = changes.resolve(|schema| {
        let renames = &schema.database(database)?.measurement_names;
        check_measurement_exists(engine, schema, database, from)?;
        if check_measurement_exists(engine, schema, database, to).is_ok() {
            return Err(name_taken_error(engine, schema, database, from, to));
        }
        let queries = edit_queries(schema, |query| {
            check_back_reference(&mut query.select, database, from)?;
            visit_measurements(&mut query.select, &mut |measurement| {
                let has_name =
                    matches!(&measurement.name, MeasurementName::Name(name) if name == from);
                if has_name && measurement.database.as_deref() == Some(database) {
                    measurement.name = MeasurementName::Name(to.to_string());
                }
            });
            Ok(())
        })?;
        let from = from.to_string();
        let to = to.to_string();
        Ok(MeasurementRename {
            database: database.to_string(),
            name: NameChange {
                from,
                to,
                forward_ns,
                queries,
            },
            renames_seen: renames.len() as u64,
        })
    })?;
    Ok(changes.apply(&SchemaChange::RenameMeasurement(rename), actor)?)
}

/// A rename covers all policies and keeps the tags and all types, so the advised merge must too.
fn name_taken_error(
    engine: &Engine,
    schema: &Schema,
    database: &str,
    from: &str,
    to: &str,
) -> QueryError {
    let mut tables = schema.measurement_tables(database, from);
    tables.retain(|table| engine.has_series(table));

    let advice = if tables.iter().all(|table| table.other_types().is_empty()) {
        let statements: Vec<String> = tables
            .iter()
            .map(|table| copy_statement(database, &table.name().policy, from, to))
            .collect();
        format!(
            "each retention policy needs a copy, which overwrites values of the same series and time: `{}`",
            statements.join("; ")
        )
    } else {
        format!(
            "export {from:?} and import it under the new name, because one of its fields has several types, of which \
             SELECT INTO would keep only one. The import overwrites values of the same series and time, and `sed` also \
             changes a string in which a line begins with the old name. Run this with HYPERBYTEDB_URL set to this node's \
             address: `{}`",
            export_and_import_commands(database, from, to)
        )
    };

    QueryError::Conflict(
        ConflictKind::AlreadyExists,
        format!(
            "measurement {to:?} already exists: rename it first, or drop it with its points. To merge both, {advice}"
        ),
    )
}

fn copy_statement(database: &str, policy: &str, from: &str, to: &str) -> String {
    let place = format!("{}.{}", quote_ident(database), quote_ident(policy));
    format!(
        "SELECT * INTO {place}.{} FROM {place}.{} GROUP BY *",
        quote_ident(to),
        quote_ident(from)
    )
}

/// A line for the shell. Each name is escaped for line protocol, then for `sed`, and then for the shell.
fn export_and_import_commands(database: &str, from: &str, to: &str) -> String {
    let pattern = with_backslashes(&with_backslashes(from, ", "), r"\/.*[^$");
    let replacement = with_backslashes(&with_backslashes(to, ", "), r"\/&");
    let script = format!(r"/^# DML/,$s/^{pattern}\([, ]\)/{replacement}\1/");

    format!(
        "hyperbytedb export {} {} --out merged.lp && sed {} merged.lp | hyperbytedb import -",
        shell_flag("db", database),
        shell_flag("measurement", from),
        shell_flag("expression", &script)
    )
}

/// Puts a backslash before each of the `special` characters.
fn with_backslashes(text: &str, special: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if special.contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

/// Checks that a measurement has a series in at least one policy.
fn check_measurement_exists(
    engine: &Engine,
    schema: &Schema,
    database: &str,
    name: &str,
) -> Result<(), QueryError> {
    let tables = schema.measurement_tables(database, name);
    if tables.iter().any(|table| engine.has_series(table)) {
        Ok(())
    } else {
        Err(measurement_not_found(database, name))
    }
}

/// Checks that no continuous query copies the measurement to or from another database via `:MEASUREMENT`. A rename
/// would change the name that the query writes to, or disconnect the query from its target.
fn check_back_reference(
    select: &mut SelectStatement,
    database: &str,
    name: &str,
) -> Result<(), QueryError> {
    let target = select
        .target
        .as_ref()
        .filter(|target| target.name == MeasurementName::BackReference);
    let Some(target) = target.map(|target| target.database.clone()) else {
        return Ok(());
    };
    let mut is_linked = false;
    visit_measurements(select, &mut |source| {
        is_linked |= source.name == MeasurementName::Name(name.to_string())
            && source.database != target
            && [source.database.as_deref(), target.as_deref()].contains(&Some(database));
    });
    if is_linked {
        Err(QueryError::Invalid(format!(
            "a continuous query writes {name:?} into :MEASUREMENT of another database: create it with a named \
             target first"
        )))
    } else {
        Ok(())
    }
}

/// Applies `edit` to the continuous queries of all databases. Returns the old and new text of each query it changes.
fn edit_queries(
    schema: &Schema,
    edit: impl Fn(&mut CreateContinuousQuery) -> Result<(), QueryError>,
) -> Result<Vec<QueryEdit>, QueryError> {
    let mut edits = Vec::new();
    for database in schema.databases.values() {
        for query in &database.continuous_queries {
            let Ok(Statement::CreateContinuousQuery(before)) = parse_statement(&query.text) else {
                continue;
            };
            let mut after = before.clone();
            edit(&mut after)?;
            if after == before {
                continue;
            }
            // The current backfill step would find no points under the old name, and still count as done.
            let mut backfills = database
                .backfills
                .iter()
                .filter(|backfill| backfill.query == query.name);
            if backfills.any(|backfill| backfill.progress.state == BackfillState::Running) {
                return Err(QueryError::Invalid(
                    "a running backfill uses this name: wait for it (SHOW BACKFILLS) or cancel it \
                     (KILL BACKFILL)"
                        .to_string(),
                ));
            }
            edits.push(QueryEdit {
                old: query.text.clone(),
                new: Statement::CreateContinuousQuery(after).to_string(),
            });
        }
    }
    Ok(edits)
}
