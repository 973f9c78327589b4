//! CREATE and DROP DATABASE.

use crate::catalog::CatalogTransaction;
use crate::catalog::database::{Database, Policy, PolicyChange};
use crate::catalog::names::unused_name;
use crate::catalog::record::User;
use crate::ddl::{Order, discard, remove_files, save};
use crate::error::{Result, StorageError};
use crate::state::EngineState;

/// Creates a database. An existing one stays as it is, unless `policy` describes another default policy.
///
/// An old name counts as its database while its writes are forwarded, because Telegraf and other clients create their
/// database at every start.
pub(crate) fn create_database(
    state: &EngineState,
    order: &Order<'_>,
    name: &str,
    policy: Option<(&str, &PolicyChange)>,
) -> Result<()> {
    let _positions = state.positions.lock();
    let created = state.version_of(order.version);
    let existing = state
        .schema
        .read()
        .write_target(name, created.time_ns())
        .cloned();
    if let Ok(existing) = existing {
        let Some((policy_name, change)) = policy else {
            return Ok(());
        };
        // An invalid policy is rejected as for a new database.
        Policy::new(policy_name, change, existing.created)?;
        let same = existing
            .policy(None)
            .is_ok_and(|current| current.name == policy_name && current.fits(change));
        return if same {
            Ok(())
        } else {
            Err(StorageError::PolicyNotDefault)
        };
    }
    let policy = match policy {
        None => Policy::autogen(created),
        Some((policy_name, change)) => Policy::new(policy_name, change, created)?,
    };
    let is_taken = state.schema.read().stored_database(name).is_some();
    let database = Database {
        name: name.to_string(),
        created,
        default_policy: policy.name.clone(),
        policies: vec![policy],
        stored_as: is_taken.then(|| unused_name(name, created)),
        ..Database::default()
    };
    save(state, order, database)
}

/// Drops a database with all its points. It is no error if the database does not exist. For the old name of a
/// database, this only ends the forwarding.
pub(crate) fn drop_database(state: &EngineState, order: &Order<'_>, name: &str) -> Result<()> {
    let _positions = state.positions.lock();
    let now_ns = state.version_of(order.version).time_ns();
    let found = state.schema.read().write_target(name, now_ns).cloned();
    let Ok(mut database) = found else {
        // The schema index still advances, as it does on nodes of earlier versions.
        return order.commit(state, CatalogTransaction::default());
    };
    if database.name != name {
        database.old_names.remove(name);
        return save(state, order, database);
    }
    let mut changes = CatalogTransaction::default();
    changes.remove_database(&database);
    let users = users_without(state, name);
    for user in users.iter().filter(|(_, changed)| *changed) {
        changes.user(&user.0);
    }
    remove_files(&mut changes, &state.schema.read().tables(Some(name)));
    order.commit(state, changes)?;
    let removed = {
        let mut schema = state.schema.write();
        schema.databases.remove(name);
        schema.forget_last_runs();
        schema.drop_tombstones(database.stored_name(), None);
        schema.users = users.into_iter().map(|(user, _)| user).collect();
        schema.remove_tables(|table| table.database == database.stored_name())
    };
    discard(state, &removed);
    Ok(())
}

/// All users without their privileges on a database. The flag tells whether the user had any.
fn users_without(state: &EngineState, database: &str) -> Vec<(User, bool)> {
    let users = state.schema.read().users.clone();
    let without = |mut user: User| {
        let had = user.privileges.remove(database).is_some();
        (user, had)
    };
    users.into_iter().map(without).collect()
}
