//! CREATE and DROP USER, and changes of passwords and privileges.

use crate::catalog::CatalogTransaction;
use crate::catalog::record::{Privilege, User};
use crate::ddl::ChangeContext;
use crate::error::{Result, StorageError};
use crate::state::EngineState;
use crate::table::schema::Schema;

pub(crate) fn create_user(
    state: &EngineState,
    context: &ChangeContext<'_>,
    name: &str,
    hash: &str,
    admin: bool,
) -> Result<()> {
    let _positions = state.positions.lock();
    if state.schema.read().user(name).is_ok() {
        return Err(StorageError::UserExists);
    }
    let user = User::new(name, hash, admin, state.assign_version(context.version));
    let mut transaction = CatalogTransaction::default();
    transaction.put_user(&user);
    context.commit(state, transaction)?;
    state.schema.write().users.push(user);
    Ok(())
}

/// Drops a user and its tokens.
pub(crate) fn drop_user(
    state: &EngineState,
    context: &ChangeContext<'_>,
    name: &str,
    keeps_admin: bool,
) -> Result<()> {
    let _positions = state.positions.lock();
    state.schema.read().user(name)?;
    if keeps_admin {
        state.schema.read().check_not_last_admin(name)?;
    }
    let mut transaction = CatalogTransaction::default();
    transaction.remove_user(name);
    for token in state.schema.read().organization.tokens.values() {
        if token.user == name {
            transaction.remove_token(token.id);
        }
    }
    context.commit(state, transaction)?;
    let mut schema = state.schema.write();
    schema.users.retain(|user| user.name != name);
    let tokens = &mut schema.organization.tokens;
    tokens.retain(|_, token| token.user != name);
    Ok(())
}

pub(crate) fn set_password(
    state: &EngineState,
    context: &ChangeContext<'_>,
    name: &str,
    hash: &str,
    expected_hash: Option<&str>,
) -> Result<()> {
    change_user(state, context, name, |_, user| {
        if expected_hash.is_none_or(|old| old == user.hash) {
            user.hash = hash.to_string();
        }
        Ok(())
    })
}

/// Grants a user a privilege on a database, replacing any previous one. Without a database, makes the user an admin.
pub(crate) fn grant(
    state: &EngineState,
    context: &ChangeContext<'_>,
    name: &str,
    database: Option<&str>,
    privilege: Privilege,
) -> Result<()> {
    change_user(state, context, name, |schema, user| {
        if let Some(database) = database {
            schema.database(database)?;
        }
        user.grant(database, privilege);
        Ok(())
    })
}

/// Revokes a privilege on a database.
pub(crate) fn revoke(
    state: &EngineState,
    context: &ChangeContext<'_>,
    name: &str,
    database: &str,
    privilege: Privilege,
) -> Result<()> {
    change_user(state, context, name, |schema, user| {
        schema.database(database)?;
        user.revoke(Some(database), privilege);
        Ok(())
    })
}

/// Revokes admin rights.
pub(crate) fn demote(
    state: &EngineState,
    context: &ChangeContext<'_>,
    name: &str,
    keeps_admin: bool,
) -> Result<()> {
    change_user(state, context, name, |schema, user| {
        if keeps_admin {
            schema.check_not_last_admin(name)?;
        }
        user.admin = false;
        Ok(())
    })
}

fn change_user(
    state: &EngineState,
    context: &ChangeContext<'_>,
    name: &str,
    change: impl FnOnce(&Schema, &mut User) -> Result<()>,
) -> Result<()> {
    let _positions = state.positions.lock();
    let user = {
        let schema = state.schema.read();
        let mut user = schema.user(name)?.clone();
        change(&schema, &mut user)?;
        user
    };
    let mut transaction = CatalogTransaction::default();
    transaction.put_user(&user);
    context.commit(state, transaction)?;
    let mut schema = state.schema.write();
    if let Some(existing) = schema
        .users
        .iter_mut()
        .find(|existing| existing.name == name)
    {
        *existing = user;
    }
    Ok(())
}
