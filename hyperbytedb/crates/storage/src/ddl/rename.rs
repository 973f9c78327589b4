//! ALTER DATABASE and ALTER MEASUREMENT … RENAME TO. Both change records alone, however many points there are.

use crate::catalog::CatalogTransaction;
use crate::catalog::change::{MeasurementRename, NameChange};
use crate::catalog::database::Database;
use crate::catalog::names::Rename;
use crate::catalog::record::LastRun;
use crate::ddl::Order;
use crate::error::{Result, StorageError};
use crate::state::EngineState;
use crate::table::schema::Schema;

/// The maximum number of renames of measurements in one database, whose record keeps them all.
const RENAMES_MAX: usize = 100_000;

/// Renames a database. Privileges and the last runs of its continuous queries follow it.
pub(crate) fn rename_database(
    state: &EngineState,
    order: &Order<'_>,
    name: &NameChange,
) -> Result<()> {
    let NameChange { from, to, .. } = name;
    let _positions = state.positions.lock();
    let now_ns = state.version_of(order.version).time_ns();
    let schema = state.schema.read();
    schema.database(from)?;
    if schema.databases.contains_key(to) {
        return Err(StorageError::DatabaseExists(to.clone()));
    }
    let databases = edited(&schema, name, |database| {
        database
            .old_names
            .retain(|old, until| old != to && now_ns < *until);
        if database.name == *from {
            database.set_name(to);
            if let Some(until) = forward_until(name, now_ns) {
                database.old_names.insert(from.clone(), until);
            }
        }
    })?;
    let mut changes = CatalogTransaction::default();
    changes.remove_database_name(from);
    databases.iter().for_each(|own| changes.database(own));
    let mut users = schema.users.clone();
    for user in &mut users {
        user.privileges.remove(to);
        if let Some(privilege) = user.privileges.remove(from) {
            user.privileges.insert(to.clone(), privilege);
        }
        changes.user(user);
    }
    let runs = schema.last_runs.iter().filter(|((of, _), _)| of == from);
    let runs = runs.map(|((_, query), at_ns)| LastRun {
        database: to.clone(),
        name: query.clone(),
        at_ns: *at_ns,
    });
    let runs: Vec<LastRun> = runs.collect();
    runs.iter().for_each(|run| changes.last_run(run));
    drop(schema);
    order.commit(state, changes)?;

    let mut schema = state.schema.write();
    schema.databases.remove(from);
    for database in databases {
        schema.set_database(database);
    }
    schema.users = users;
    for run in runs {
        schema.last_runs.insert((run.database, run.name), run.at_ns);
    }
    schema.forget_last_runs();
    state.series_bounds.forget(to);
    Ok(())
}

/// Renames a measurement. The caller has checked that it exists and that the new name is free: that depends on points,
/// so the nodes of a cluster could disagree about it here.
pub(crate) fn rename_measurement(
    state: &EngineState,
    order: &Order<'_>,
    change: &MeasurementRename,
) -> Result<()> {
    let MeasurementRename { database, name, .. } = change;
    let _positions = state.positions.lock();
    let version = state.version_of(order.version);
    let schema = state.schema.read();
    let renames = schema.database(database)?.measurement_names.renames();
    let unseen = renames.iter().skip(change.renames_seen as usize);
    let affected = unseen
        .flat_map(|other| [&other.from, &other.to])
        .find(|other| **other == name.from || **other == name.to);
    if let Some(affected) = affected {
        return Err(StorageError::RenamedMeanwhile(affected.clone()));
    }
    if renames.len() >= RENAMES_MAX {
        return Err(StorageError::TooManyRenames {
            database: database.clone(),
            limit: RENAMES_MAX,
        });
    }
    let databases = edited(&schema, name, |own| {
        if own.name == *database {
            own.measurement_names.push(Rename {
                from: name.from.clone(),
                to: name.to.clone(),
                version,
                forward_until_ns: forward_until(name, version.time_ns()).unwrap_or(0),
            });
        }
    })?;
    drop(schema);
    let mut changes = CatalogTransaction::default();
    databases.iter().for_each(|own| changes.database(own));
    order.commit(state, changes)?;
    let mut schema = state.schema.write();
    for database in databases {
        schema.set_database(database);
    }
    Ok(())
}

/// The end of the forwarding, if there is any.
fn forward_until(name: &NameChange, now_ns: i64) -> Option<i64> {
    (name.forward_ns > 0).then(|| now_ns.saturating_add(name.forward_ns))
}

/// The records that `edit` or the new texts of continuous queries change.
fn edited(
    schema: &Schema,
    name: &NameChange,
    edit: impl Fn(&mut Database),
) -> Result<Vec<Database>> {
    let queries = || {
        schema
            .databases
            .values()
            .flat_map(|own| &own.continuous_queries)
    };
    if !name
        .queries
        .iter()
        .all(|text| queries().any(|query| query.text == text.old))
    {
        return Err(StorageError::QueryChanged);
    }
    let changed = schema.databases.values().filter_map(|before| {
        let mut database = before.clone();
        edit(&mut database);
        for query in &mut database.continuous_queries {
            if let Some(text) = name.queries.iter().find(|text| text.old == query.text) {
                query.text.clone_from(&text.new);
            }
        }
        (database != *before).then_some(database)
    });
    Ok(changed.collect())
}
