//! CREATE and DROP DATABASE.

use crate::catalog::CatalogTransaction;
use crate::catalog::database::{Database, Policy, PolicyChange};
use crate::catalog::names::unused_name;
use crate::catalog::record::User;
use crate::clock::Version;
use crate::ddl::late_drops::record_newer_values;
use crate::ddl::{ChangeContext, discard_tables, mark_files_as_garbage, save_database};
use crate::error::Result;
use crate::state::EngineState;
use crate::table::schema::Schema;

/// Creates a database. An existing one stays as it is, unless `policy` describes another default policy.
///
/// The old name of a renamed database counts as existing for as long as its writes are forwarded, because Telegraf and
/// other clients create their database every time they start.
pub(crate) fn create_database(
    state: &EngineState,
    context: &ChangeContext<'_>,
    name: &str,
    policy: Option<(&str, &PolicyChange)>,
) -> Result<()> {
    let _positions = state.positions.lock();
    let created = state.assign_version(context.version);
    let existing = state
        .schema
        .read()
        .write_target(name, created.time_ns())
        .cloned();
    if let Ok(existing) = existing {
        return existing.check_created_with(policy);
    }
    let policy = match policy {
        None => Policy::autogen(created),
        Some((policy_name, change)) => Policy::new(policy_name, change, created)?,
    };
    let database = Database {
        default_policy: policy.name.clone(),
        policies: vec![policy],
        ..empty_database(&state.schema.read(), name, created)
    };
    save_database(state, context, database)
}

/// The record of a new database, still without a policy.
pub(super) fn empty_database(schema: &Schema, name: &str, created: Version) -> Database {
    let is_stored_name_taken = schema.stored_database(name).is_some();
    Database {
        name: name.to_string(),
        created,
        stored_as: is_stored_name_taken.then(|| unused_name(name, created)),
        ..Database::default()
    }
}

/// Drops a database with all its points. It is not an error if the database does not exist. If `name` is the old name
/// of a renamed database, this only stops forwarding writes to it.
pub(crate) fn drop_database(
    state: &EngineState,
    context: &ChangeContext<'_>,
    name: &str,
) -> Result<()> {
    let _positions = state.positions.lock();
    let version = state.assign_version(context.version);
    let now_ns = version.time_ns();
    let target = state.schema.read().write_target(name, now_ns).cloned();
    let Ok(mut database) = target else {
        // Commit anyway. This entry has always advanced the schema index, and all members must reach the same one.
        return context.commit(state, CatalogTransaction::default());
    };
    if database.name != name {
        database.old_names.remove(name);
        return save_database(state, context, database);
    }
    let mut transaction = CatalogTransaction::default();
    transaction.remove_database(&database);
    let users = users_without_privileges(state, name);
    for user in users.iter().filter(|(_, changed)| *changed) {
        transaction.put_user(&user.0);
    }
    mark_files_as_garbage(&mut transaction, &state.schema.read().tables(Some(name)));
    context.commit(state, transaction)?;
    let removed = {
        let mut schema = state.schema.write();
        schema.databases.remove(name);
        schema.prune_last_runs();
        schema.drop_tombstones(database.stored_name(), None);
        schema.users = users.into_iter().map(|(user, _)| user).collect();
        schema.remove_tables(|table| table.database == database.stored_name())
    };
    record_newer_values(state, &removed, |_| version);
    discard_tables(state, &removed);
    Ok(())
}

/// Returns all users with their privileges on `database` removed. The flag is true if the user had any.
fn users_without_privileges(state: &EngineState, database: &str) -> Vec<(User, bool)> {
    let users = state.schema.read().users.clone();
    let revoke = |mut user: User| {
        let had_privilege = user.privileges.remove(database).is_some();
        (user, had_privilege)
    };
    users.into_iter().map(revoke).collect()
}
