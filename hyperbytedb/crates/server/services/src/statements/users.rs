//! The statements about users and their privileges.

use auth::Identity;
use change_log::Actor;
use influxql::ast::{CreateUser, Grant, Privilege as AstPrivilege};
use query::error::{ConflictKind, QueryError};
use query::expression::value::Value;
use query::output::SeriesChunk;
use query::output::table::{TableBuilder, text_cell};
use replication::SchemaChanger;
use storage::{Action, Engine, Privilege, SchemaChange, StorageError, User};

use super::permissions;
use crate::login_names;

const ALL_ACTIONS: &[Action] = &[Action::Read, Action::Write];

/// Creates a user. Creating the same user again succeeds.
///
/// # Errors
/// When the name is empty, or the user exists with another password or other privileges.
pub fn create(
    create: &CreateUser,
    engine: &Engine,
    changes: &SchemaChanger,
    actor: &Actor,
) -> Result<(), QueryError> {
    if create.name.is_empty() {
        return Err(QueryError::Invalid("username required".to_string()));
    }
    if create.is_hash && !auth::is_supported_hash(&create.password) {
        let message = "a password hash must be bcrypt ($2a$10$…) or Argon2id ($argon2id$…)";
        return Err(QueryError::Invalid(message.to_string()));
    }

    let existing = engine.with_schema(|schema| schema.user(&create.name).cloned());
    if existing.is_ok_and(|user| is_identical(create, &user)) {
        return Ok(());
    }
    login_names::free_name(&create.name, engine, changes, actor)?;
    if engine.with_schema(|schema| schema.user(&create.name).is_ok()) {
        return Err(StorageError::UserExists.into());
    }

    let hash = if create.is_hash {
        create.password.clone()
    } else {
        hash(&create.password)?
    };
    Ok(changes.apply(
        &SchemaChange::CreateUser {
            name: create.name.clone(),
            hash,
            admin: create.admin,
        },
        actor,
    )?)
}

fn is_identical(create: &CreateUser, user: &User) -> bool {
    let has_same_password = if create.is_hash {
        create.password == user.hash
    } else {
        auth::verify_password(&create.password, &user.hash)
    };
    user.admin == create.admin && has_same_password
}

/// # Errors
/// When the user does not exist.
pub fn set_password(
    user: &str,
    password: &str,
    engine: &Engine,
    changes: &SchemaChanger,
    actor: &Actor,
) -> Result<(), QueryError> {
    engine.with_schema(|schema| schema.user(user).map(|_| ()))?;
    let hash = hash(password)?;
    Ok(changes.apply(
        &SchemaChange::SetPassword {
            name: user.to_string(),
            hash,
            expected_hash: None,
        },
        actor,
    )?)
}

/// Grants a user either all privileges or a privilege on one database. The latter replaces any previous privilege on
/// that database.
///
/// # Errors
/// When the user or database does not exist.
pub fn grant(grant: &Grant, changes: &SchemaChanger, actor: &Actor) -> Result<(), QueryError> {
    Ok(changes.apply(
        &SchemaChange::Grant {
            user: grant.user.clone(),
            database: grant.database.clone(),
            privilege: to_storage_privilege(grant.privilege),
        },
        actor,
    )?)
}

/// Revokes a privilege on a database, or all privileges.
///
/// # Errors
/// When the user or database does not exist, or the last admin would be demoted. Also when the privilege is revoked, but
/// a role or a permission on a bucket still gives the right.
pub fn revoke(
    revoke: &Grant,
    identity: &Identity,
    engine: &Engine,
    changes: &SchemaChanger,
    actor: &Actor,
) -> Result<(), QueryError> {
    let keeps_admin = revoke.database.is_none() && must_keep_admin(identity, changes);
    changes.apply(
        &SchemaChange::Revoke {
            user: revoke.user.clone(),
            database: revoke.database.clone(),
            privilege: to_storage_privilege(revoke.privilege),
            keeps_admin,
        },
        actor,
    )?;

    let Some(database) = &revoke.database else {
        return Ok(());
    };
    let actions = match revoke.privilege {
        AstPrivilege::Read => &[Action::Read],
        AstPrivilege::Write => &[Action::Write],
        AstPrivilege::All => ALL_ACTIONS,
    };
    let remaining = engine.with_schema(|schema| {
        let user = schema.user(&revoke.user).ok()?;
        permissions::describe(user, actions, Some(database), schema)
    });
    match remaining {
        None => Ok(()),
        Some(rights) => Err(QueryError::Conflict(
            ConflictKind::RightRemains,
            format!(
                "the privilege is revoked, but user {:?} may still {rights}",
                revoke.user
            ),
        )),
    }
}

/// Returns a warning if `user` has rights on points that are not privileges.
pub fn permissions_warning(user: &str, engine: &Engine) -> Option<String> {
    let rights = engine.with_schema(|schema| {
        permissions::describe(schema.user(user).ok()?, ALL_ACTIONS, None, schema)
    })?;
    Some(format!("apart from privileges, user {user:?} may {rights}"))
}

/// Returns a warning if clients can still log in under the name of `user`, whatever a statement does to that user.
pub fn namesake_warning(user: &str, engine: &Engine) -> Option<String> {
    let login_id = engine.with_schema(|schema| {
        let login = schema.user_by_login_name(user)?;
        (login.name != user).then(|| login.id())
    })?;
    Some(format!(
        "a login for 1.x clients also has the name {user:?}, and keeps its own password and rights \
         (`hyperbytedb influx v1 auth delete --id {login_id}` removes it)"
    ))
}

/// # Errors
/// When the user does not exist, or is the last admin.
pub fn drop(
    name: &str,
    identity: &Identity,
    changes: &SchemaChanger,
    actor: &Actor,
) -> Result<(), QueryError> {
    Ok(changes.apply(
        &SchemaChange::DropUser {
            name: name.to_string(),
            keeps_admin: must_keep_admin(identity, changes),
        },
        actor,
    )?)
}

/// Returns true if a change must leave an admin, which is so in a cluster with authentication. A standalone node allows
/// dropping the last one, as InfluxDB does.
fn must_keep_admin(identity: &Identity, changes: &SchemaChanger) -> bool {
    *identity != Identity::Server && changes.is_clustered()
}

/// `SHOW USERS`.
pub fn show(engine: &Engine) -> Vec<SeriesChunk> {
    let mut rows = TableBuilder::new("", &["user", "admin"]);
    engine.with_schema(|schema| {
        for user in &schema.users {
            rows.push(vec![text_cell(&user.name), Value::Boolean(user.admin)]);
        }
    });
    vec![rows.finish()]
}

/// `SHOW GRANTS FOR …`.
///
/// # Errors
/// When the user does not exist.
pub fn show_grants(user: &str, engine: &Engine) -> Result<Vec<SeriesChunk>, QueryError> {
    let mut rows = TableBuilder::new("", &["database", "privilege"]);
    engine.with_schema(|schema| {
        for (database, privilege) in &schema.user(user)?.privileges {
            let name = match privilege {
                Privilege::None => "NO PRIVILEGES",
                Privilege::Read => "READ",
                Privilege::Write => "WRITE",
                Privilege::All => "ALL PRIVILEGES",
            };
            rows.push(vec![text_cell(database), text_cell(name)]);
        }
        Ok::<(), StorageError>(())
    })?;
    Ok(vec![rows.finish()])
}

pub(super) fn to_storage_privilege(privilege: AstPrivilege) -> Privilege {
    match privilege {
        AstPrivilege::Read => Privilege::Read,
        AstPrivilege::Write => Privilege::Write,
        AstPrivilege::All => Privilege::All,
    }
}

fn hash(password: &str) -> Result<String, QueryError> {
    auth::hash_password(password)
        .map_err(|error| QueryError::Internal(format!("cannot hash the password: {error}")))
}
