//! Lets a user and a login for 1.x clients share a name.
//!
//! A login is stored as a user, under its own name if that is free. When a user of that name is created later, the login
//! moves to another stored name. No schema change renames a user, so the move creates a copy with the same id and then
//! drops the original. The login works throughout. If the move is interrupted, both remain until it is repeated or
//! the login is changed.

use change_log::Actor;
use replication::{ReplicationError, SchemaChanger};
use storage::migration::Ownership;
use storage::{Engine, OrganizationChange, Privilege, Schema, SchemaChange, User};

/// Appended to the stored name of a login while another user has that name.
const SUFFIX: &str = "@1";

/// The first stored name for a login that no user has.
#[must_use]
pub fn unused_name(login_name: &str, schema: &Schema) -> String {
    let mut name = login_name.to_string();
    while schema.user(&name).is_ok() {
        name.push_str(SUFFIX);
    }
    name
}

/// Frees `name` for a new user if a login is stored under it. Blocks the calling thread.
///
/// # Errors
/// When something depends on the login's stored name, or the cluster cannot agree on a change now.
pub fn free_name(
    name: &str,
    engine: &Engine,
    changes: &SchemaChanger,
    actor: &Actor,
) -> Result<(), ReplicationError> {
    let find = || engine.with_schema(|schema| find_login(name, schema).cloned());
    if find().is_some() {
        changes.catch_up_for_change()?;
    }
    let Some(original) = find() else {
        return Ok(());
    };
    let refusal = |reason: &str| {
        ReplicationError::Rejected(format!(
            "a login for 1.x clients has the name {name:?}, and {reason}"
        ))
    };
    if let Some(obstacle) = engine.with_schema(|schema| find_obstacle(&original, schema)) {
        return Err(refusal(obstacle));
    }

    let has_current_copy = engine.with_schema(|schema| {
        copies(&original, schema)
            .any(|copy| copy.hash == original.hash && copy.login == original.login)
    });
    if !has_current_copy {
        drop_copies(&original, engine, changes, actor)?;
        let copy = create_copy(&original, engine, changes, actor)?;
        if find().as_ref() != Some(&original) {
            drop_user(copy, changes, actor)?;
            return Err(refusal("has just been changed: try again"));
        }
    }
    drop_user(original.name, changes, actor)
}

/// Drops what an interrupted move has left of a login, so that a change of the login leaves no way in.
///
/// # Errors
/// When the cluster cannot agree on a change now.
pub fn drop_copies(
    login: &User,
    engine: &Engine,
    changes: &SchemaChanger,
    actor: &Actor,
) -> Result<(), ReplicationError> {
    let names: Vec<String> = engine.with_schema(|schema| {
        copies(login, schema)
            .map(|copy| copy.name.clone())
            .collect()
    });
    names
        .into_iter()
        .try_for_each(|name| drop_user(name, changes, actor))
}

fn find_login<'a>(name: &str, schema: &'a Schema) -> Option<&'a User> {
    let user = schema.user(name).ok();
    user.filter(|user| user.login.as_ref().is_some_and(|login| login.name == name))
}

fn copies<'a>(login: &'a User, schema: &'a Schema) -> impl Iterator<Item = &'a User> {
    let users = schema.users.iter();
    users.filter(|user| user.login.is_some() && user.name != login.name && user.id() == login.id())
}

/// What the login would lose by a move, or pass on to the new user.
fn find_obstacle(login: &User, schema: &Schema) -> Option<&'static str> {
    let mut privileges = login.privileges.values();
    if login.admin || privileges.any(|privilege| *privilege != Privilege::None) {
        return Some("has privileges under it: revoke them first");
    }

    let mut tokens = schema.organization.tokens.values();
    let databases = schema.databases.values();
    let mut queries = databases.flat_map(|database| &database.continuous_queries);
    if tokens.any(|token| token.user == login.name)
        || queries.any(|query| query.owner.as_ref() == Some(&login.name))
    {
        return Some("owns tokens or continuous queries under it: delete them first");
    }

    let record = schema.open_migration().ok()?.users.get(&login.name)?;
    (record.ownership == Ownership::Migration)
        .then_some("is being migrated: finish the migration first")
}

/// Returns the stored name of the copy.
fn create_copy(
    original: &User,
    engine: &Engine,
    changes: &SchemaChanger,
    actor: &Actor,
) -> Result<String, ReplicationError> {
    let name = engine.with_schema(|schema| unused_name(&original.name, schema));
    changes.apply(
        &SchemaChange::CreateUser {
            name: name.clone(),
            hash: original.hash.clone(),
            admin: false,
        },
        actor,
    )?;
    changes.apply(
        &SchemaChange::Organization(OrganizationChange::SetUserPermissions {
            user: name.clone(),
            id: Some(original.id()),
            permissions: original.permissions.clone(),
            login: original.login.clone(),
        }),
        actor,
    )?;
    Ok(name)
}

fn drop_user(name: String, changes: &SchemaChanger, actor: &Actor) -> Result<(), ReplicationError> {
    changes.apply(
        &SchemaChange::DropUser {
            name,
            keeps_admin: true,
        },
        actor,
    )
}
