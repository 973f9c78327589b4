//! Plans the changes that sync users with the old server. Changes that clients made on this node take precedence. Does
//! no I/O.

use std::collections::{BTreeSet, HashMap, HashSet};

use migration_protocol::{COPY_USER, SourceUser, is_older};
use storage::migration::{MigratedUser, Migration, Ownership, PrivilegeEdit};
use storage::{OrganizationChange, Privilege, Schema, SchemaChange, StorageError, User, V1Login};

use super::SchemaPlan;

/// # Errors
/// When no migration is open.
pub fn plan(
    schema: &Schema,
    source: &[SourceUser],
    as_of_ns: i64,
    plan: &mut SchemaPlan,
) -> Result<(), StorageError> {
    let migration = schema.open_migration()?;
    if is_older(as_of_ns, migration.users_as_of_ns) {
        plan.notes.push(
            "users are unchanged, because an earlier run copied them from a newer source"
                .to_string(),
        );
        return Ok(());
    }

    let existing: HashMap<&str, &User> = schema
        .users
        .iter()
        .map(|user| (user.name.as_str(), user))
        .collect();
    // A source that predates a finished migration must not bring back an old password or a dropped user.
    let is_outdated = |record: &MigratedUser| {
        let finished_ns = record.finished_as_of_ns;
        finished_ns.is_some_and(|finished_ns| is_older(as_of_ns, finished_ns))
    };

    // Demotions come last, after all new admins exist.
    let mut demotions = Vec::new();
    let mut logins = Vec::new();
    for source in source.iter().filter(|user| user.name != COPY_USER) {
        let name = &source.name;
        let record = migration.users.get(name).cloned().unwrap_or_default();
        match (existing.get(name.as_str()), record.ownership) {
            (None, Ownership::Unclaimed | Ownership::Migration) if !is_outdated(&record) => {
                create(source, &record, plan);
            }
            (Some(user), Ownership::Migration) if is_outdated(&record) => {
                sync_privileges(schema, migration, source, &record, user, plan);
            }
            (Some(user), Ownership::Migration) => {
                sync_password(source, &record, plan);
                if source.login.is_some() {
                    logins.push((source, *user));
                } else {
                    sync_permissions(schema, migration, source, user, plan);
                }
                sync_privileges(schema, migration, source, &record, user, plan);
                sync_admin(source, &record, user, &mut demotions, plan);
            }
            (Some(_), _) => plan.notes.push(format!(
                "user {name:?} keeps the password and privileges that were set on this server"
            )),
            (None, _) => plan.notes.push(format!(
                "user {name:?} was dropped here and is not recreated"
            )),
        }
    }

    // A login names its owner by id, which is final only after the changes above.
    if plan.changes.is_empty() {
        for (source, user) in logins {
            sync_permissions(schema, migration, source, user, plan);
        }
    }

    let names: HashSet<&str> = source
        .iter()
        .map(|user| user.name.as_str())
        .chain([COPY_USER])
        .collect();
    let dropped = schema.users.iter().filter(|user| {
        let record = migration.users.get(&user.name);
        !names.contains(user.name.as_str())
            && record.is_some_and(|record| {
                record.ownership == Ownership::Migration && !is_outdated(record)
            })
    });
    demotions.extend(dropped.map(|user| {
        (
            user,
            SchemaChange::DropUser {
                keeps_admin: false,
                name: user.name.clone(),
            },
        )
    }));

    if plan.changes.is_empty() {
        demote(schema, demotions, plan);
    }
    Ok(())
}

fn create(source: &SourceUser, record: &MigratedUser, plan: &mut SchemaPlan) {
    let Some(hash) = desired_hash(source, record) else {
        return plan.problems.push(format!(
            "user {:?} is missing, because passwords are only in InfluxDB's files: run again with a backup or the data \
             directory, or add --skip users",
            source.name
        ));
    };
    plan.changes.push(SchemaChange::CreateUser {
        name: source.name.clone(),
        hash: hash.clone(),
        admin: record.admin.unwrap_or(source.is_admin),
    });
}

fn desired_hash<'a>(source: &'a SourceUser, record: &'a MigratedUser) -> Option<&'a String> {
    let client_hash = record.has_client_password.then_some(&record.hash);
    client_hash.or(source.hash.as_ref())
}

fn sync_password(source: &SourceUser, record: &MigratedUser, plan: &mut SchemaPlan) {
    match desired_hash(source, record) {
        Some(hash) if *hash == record.hash => {}
        Some(hash) => plan.changes.push(SchemaChange::SetPassword {
            name: source.name.clone(),
            hash: hash.clone(),
            expected_hash: None,
        }),
        None => plan.notes.push(format!(
            "the password of user {:?} is unchanged since the last run from files: a running InfluxDB does not reveal passwords",
            source.name
        )),
    }
}

/// Plans a promotion to admin at once, and adds a demotion to `demotions`.
fn sync_admin<'a>(
    source: &SourceUser,
    record: &MigratedUser,
    user: &'a User,
    demotions: &mut Vec<(&'a User, SchemaChange)>,
    plan: &mut SchemaPlan,
) {
    match (user.admin, record.admin.unwrap_or(source.is_admin)) {
        (false, true) => plan.changes.push(SchemaChange::Grant {
            user: source.name.clone(),
            database: None,
            privilege: Privilege::All,
        }),
        (true, false) => demotions.push((
            user,
            SchemaChange::Revoke {
                keeps_admin: false,
                user: source.name.clone(),
                database: None,
                privilege: Privilege::All,
            },
        )),
        _ => {}
    }
}

/// Syncs the id, the permissions, and what makes the user a login.
fn sync_permissions(
    schema: &Schema,
    migration: &Migration,
    source: &SourceUser,
    user: &User,
    plan: &mut SchemaPlan,
) {
    let is_same_user = source.id == user.given_id;
    let is_edited = |id| migration.resource_ownership(id) == Ownership::Client;
    if is_same_user && source.id.is_some_and(is_edited) {
        return plan.notes.push(format!(
            "user {:?} keeps the role or the status that was set on this server",
            user.name
        ));
    }

    let login = match &user.login {
        // It keeps its status and its owner, so that a run revives no login that has been stopped here.
        Some(login) if is_same_user => Some(V1Login {
            permissions: source.permissions.clone(),
            ..V1Login::clone(login)
        }),
        _ => new_login(schema, source, plan),
    };
    let permissions = match &login {
        Some(login) if !login.is_active => Vec::new(),
        _ => source.permissions.clone(),
    };
    let login = login.map(Box::new);
    if !is_same_user || permissions != user.permissions || login != user.login {
        let change = OrganizationChange::SetUserPermissions {
            user: user.name.clone(),
            id: source.id,
            permissions,
            login,
        };
        plan.changes.push(SchemaChange::Organization(change));
    }
}

/// Returns `None` for a regular user, and for a login that could not log in as one.
fn new_login(schema: &Schema, source: &SourceUser, plan: &mut SchemaPlan) -> Option<V1Login> {
    let login = source.login.as_ref()?;
    let namesake = schema.user_by_login_name(&source.name);
    let obstacle = match schema.user(&login.owner) {
        _ if namesake.is_some_and(|other| other.name != source.name) => {
            "another login has its name here"
        }
        Ok(owner) if owner.login.is_none() => {
            return Some(V1Login {
                name: source.name.clone(),
                owner: owner.id(),
                description: login.description.clone(),
                is_active: true,
                permissions: source.permissions.clone(),
            });
        }
        _ => "its owner is no user here",
    };
    plan.notes.push(format!(
        "the login {:?} is an ordinary user, because {obstacle}",
        source.name
    ));
    None
}

/// Syncs the privileges on the migrated databases, and on the databases where clients have changed them.
fn sync_privileges(
    schema: &Schema,
    migration: &Migration,
    source: &SourceUser,
    record: &MigratedUser,
    user: &User,
    plan: &mut SchemaPlan,
) {
    let linked = migration
        .databases
        .iter()
        .filter(|(_, database)| database.link.is_some());
    // A revocation applies to the source's privilege, which is not known for a database of an earlier migration.
    let edits = record.privileges.iter();
    let granted = edits.filter(|(_, edit)| matches!(edit, PrivilegeEdit::Set(_)));
    let databases: BTreeSet<&String> = linked
        .map(|(name, _)| name)
        .chain(granted.map(|(name, _)| name))
        .collect();
    for database in databases
        .into_iter()
        .filter(|name| schema.databases.contains_key(*name))
    {
        let link = migration.live_link(database);
        let base = link.and_then(|link| source.privileges.get(&link.source_name).copied());
        let edit = record.privileges.get(database);
        let desired = edit
            .map(|edit| edit.apply(base.unwrap_or(Privilege::None)))
            .or(base);
        let current = user.privileges.get(database).copied();
        // A privilege entry can be emptied but not removed, so an empty entry is treated as equal to a missing one.
        // InfluxDB also keeps listing revoked privileges.
        if current == desired || (current, desired) == (Some(Privilege::None), None) {
            continue;
        }
        plan.changes.push(SchemaChange::Grant {
            user: user.name.clone(),
            database: Some(database.clone()),
            privilege: desired.unwrap_or(Privilege::None),
        });
    }
}

/// Drops users and revokes admin privileges, but leaves one admin: without one, anybody could create an admin.
fn demote(schema: &Schema, demotions: Vec<(&User, SchemaChange)>, plan: &mut SchemaPlan) {
    let mut admin_count = schema.users.iter().filter(|user| user.admin).count();
    for (user, change) in demotions {
        if user.admin && admin_count == 1 {
            plan.problems.push(format!(
                "user {:?} is no longer an admin in InfluxDB, but is the last admin here: create another admin and run again",
                user.name
            ));
            continue;
        }
        admin_count -= usize::from(user.admin);
        plan.changes.push(change);
    }
}
