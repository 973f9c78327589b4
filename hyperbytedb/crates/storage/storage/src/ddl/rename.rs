//! ALTER DATABASE and ALTER MEASUREMENT … RENAME TO. Both change only catalog records, never data files.

use std::collections::HashMap;

use crate::catalog::CatalogTransaction;
use crate::catalog::change::{MeasurementRename, NameChange};
use crate::catalog::database::Database;
use crate::catalog::names::Rename;
use crate::catalog::record::LastRun;
use crate::ddl::ChangeContext;
use crate::error::{Result, StorageError};
use crate::state::EngineState;
use crate::table::schema::Schema;

/// The maximum number of renames of measurements in one database. They all stay in memory and in every backup.
const MAX_RENAMES: usize = 100_000;
/// The maximum number of old names that are forwarded to one database. They are all stored in its record.
const MAX_OLD_NAMES: usize = 100;

/// Renames a database. User privileges and the last runs of its continuous queries move to the new name.
pub(crate) fn rename_database(
    state: &EngineState,
    context: &ChangeContext<'_>,
    name_change: &NameChange,
) -> Result<()> {
    let NameChange { from, to, .. } = name_change;
    let _positions = state.positions.lock();
    let now_ns = state.assign_version(context.version).time_ns();
    let schema = state.schema.read();
    let forwarded = schema.database(from)?.old_names.iter();
    let forwarded = forwarded.filter(|(old, until)| *old != to && now_ns < **until);
    if name_change.forward_ns > 0 && forwarded.count() >= MAX_OLD_NAMES {
        return Err(StorageError::TooManyOldNames {
            database: from.clone(),
            limit: MAX_OLD_NAMES,
        });
    }
    if schema.databases.contains_key(to) {
        return Err(StorageError::DatabaseExists(to.clone()));
    }
    let is_affected =
        |database: &Database| database.name == *from || database.old_names.contains_key(to);
    let databases = edited_databases(&schema, name_change, is_affected, |database| {
        database
            .old_names
            .retain(|old, until| old != to && now_ns < *until);
        if database.name == *from {
            database.set_name(to);
            if let Some(until) = forward_until(name_change, now_ns) {
                database.old_names.insert(from.clone(), until);
            }
        }
    })?;
    let mut transaction = CatalogTransaction::default();
    transaction.remove_database_name(from);
    for database in &databases {
        transaction.update_database(database);
    }
    let mut users = schema.users.clone();
    for user in &mut users {
        let stale = user.privileges.remove(to);
        let moved = user.privileges.remove(from);
        user.privileges
            .extend(moved.map(|privilege| (to.clone(), privilege)));
        if stale.or(moved).is_some() {
            transaction.put_user(user);
        }
    }
    let runs = schema
        .last_runs
        .iter()
        .filter(|((database, _), _)| database == from);
    let runs = runs.map(|((_, query), at_ns)| LastRun {
        database: to.clone(),
        name: query.clone(),
        at_ns: *at_ns,
    });
    let runs: Vec<LastRun> = runs.collect();
    for run in &runs {
        transaction.put_last_run(run);
        transaction.put_run_gaps(to, &run.name, &state.catalog.run_gaps(from, &run.name)?);
    }
    drop(schema);
    context.commit(state, transaction)?;

    let mut schema = state.schema.write();
    schema.databases.remove(from);
    for database in databases {
        schema.set_database(database);
    }
    schema.users = users;
    for run in runs {
        schema.last_runs.insert((run.database, run.name), run.at_ns);
    }
    schema.prune_last_runs();
    state.series_bounds.forget(to);
    Ok(())
}

/// Renames a measurement. The caller has already checked that it exists and that the new name is free. Those checks
/// depend on the stored points, so the nodes of a cluster could disagree if each repeated them here.
pub(crate) fn rename_measurement(
    state: &EngineState,
    context: &ChangeContext<'_>,
    change: &MeasurementRename,
) -> Result<()> {
    let MeasurementRename { database, name, .. } = change;
    let _positions = state.positions.lock();
    let version = state.assign_version(context.version);

    let schema = state.schema.read();
    let renames = &schema.database(database)?.measurement_names;
    let unseen = renames.renames_from(change.renames_seen as usize);
    let affected = unseen
        .flat_map(|other| [&other.from, &other.to])
        .find(|other| **other == name.from || **other == name.to);
    if let Some(affected) = affected {
        return Err(StorageError::ConcurrentRename(affected.clone()));
    }
    if renames.len() >= MAX_RENAMES {
        return Err(StorageError::TooManyRenames {
            database: database.clone(),
            limit: MAX_RENAMES,
        });
    }

    let index = renames.len();
    let is_affected = |record: &Database| record.name == *database;
    let databases = edited_databases(&schema, name, is_affected, |record| {
        record.measurement_names.push(Rename {
            from: name.from.clone(),
            to: name.to.clone(),
            version,
            forward_until_ns: forward_until(name, version.time_ns()).unwrap_or(0),
        });
    })?;
    drop(schema);

    let mut transaction = CatalogTransaction::default();
    for record in &databases {
        transaction.update_database(record);
        if is_affected(record) {
            transaction.put_rename(record, index);
        }
    }
    context.commit(state, transaction)?;

    let mut schema = state.schema.write();
    for database in databases {
        schema.set_database(database);
    }
    Ok(())
}

/// Returns the time at which forwarding ends, or `None` if the rename does not forward writes.
fn forward_until(name_change: &NameChange, now_ns: i64) -> Option<i64> {
    (name_change.forward_ns > 0).then(|| now_ns.saturating_add(name_change.forward_ns))
}

/// Returns the database records that a rename changes. `edit` is applied to the databases that `is_affected` selects,
/// and continuous queries are rewritten in all databases.
fn edited_databases(
    schema: &Schema,
    name_change: &NameChange,
    is_affected: impl Fn(&Database) -> bool,
    edit: impl Fn(&mut Database),
) -> Result<Vec<Database>> {
    let edits = name_change.queries.iter();
    let mut new_texts: HashMap<&String, &String> = edits
        .map(|query_edit| (&query_edit.old, &query_edit.new))
        .collect();
    let mut records = Vec::new();
    for original in schema.databases.values() {
        let mut queries = original.continuous_queries.iter();
        if !is_affected(original) && !queries.any(|query| new_texts.contains_key(&query.text)) {
            continue;
        }
        let mut record = original.clone();
        if is_affected(original) {
            edit(&mut record);
        }
        for query in &mut record.continuous_queries {
            if let Some(text) = new_texts.remove(&query.text) {
                query.text.clone_from(text);
            }
        }
        records.push(record);
    }
    if new_texts.is_empty() {
        Ok(records)
    } else {
        Err(StorageError::QueryChanged)
    }
}
