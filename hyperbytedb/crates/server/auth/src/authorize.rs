//! Decides whether a user may execute a request.

use influxql::ast::{Query, Statement};
use observability::secrets::redact_urls_in;
use storage::Action;

use super::Identity;
use super::privileges::{RequiredPrivilege, required_privileges};

/// An authorization failure, with InfluxDB's message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Forbidden {
    /// Nothing is allowed before an admin exists.
    #[error("error authorizing query: create admin user first or disable authentication")]
    NoAdmin,
    /// The request arrived before the first admin was created.
    #[error(
        "error authorizing query: an admin user was created after this request arrived; log in"
    )]
    AdminCreated,
    #[error("authorization failed: the password of this request is no longer valid; log in again")]
    PasswordRevoked,
    #[error(
        "error authorizing query: {user} not authorized to execute statement '{statement}', requires {privilege}"
    )]
    Statement {
        user: String,
        /// With passwords redacted.
        statement: String,
        /// Such as `READ on db`.
        privilege: String,
    },
    #[error("user is required to {verb} database {database:?}")]
    UserRequired {
        /// `write to` or `read from`.
        verb: &'static str,
        database: String,
    },
    #[error("{user:?} user is not authorized to {verb} database {database:?}")]
    Database {
        user: String,
        verb: &'static str,
        database: String,
    },
}

impl Forbidden {
    pub(crate) fn statement(identity: &Identity, statement: &Statement, privilege: String) -> Self {
        Forbidden::Statement {
            user: identity.display_name(),
            statement: redact_urls_in(&statement.to_string()),
            privilege,
        }
    }

    /// The error for points that may not be read or written. `database` is the name that the client used.
    #[must_use]
    pub fn points(identity: &Identity, action: Action, database: &str) -> Self {
        let verb = match action {
            Action::Read => "read from",
            Action::Write => "write to",
        };
        let database = database.to_string();
        match identity {
            Identity::User(_) => Forbidden::Database {
                user: identity.display_name(),
                verb,
                database,
            },
            _ => Forbidden::UserRequired { verb, database },
        }
    }
}

/// Checks all statements of a request before the first one is executed.
///
/// # Errors
/// When a privilege is missing. The error names the first one.
pub fn authorize(identity: &Identity, query: &Query, database: &str) -> Result<(), Forbidden> {
    let mut statements = query.statements.iter();
    match identity {
        Identity::Server => Ok(()),
        Identity::User(_) => {
            statements.try_for_each(|statement| authorize_statement(identity, statement, database))
        }
        Identity::Anonymous => match statements.next() {
            Some(Statement::CreateUser(create)) if create.admin => Ok(()),
            _ => Err(Forbidden::NoAdmin),
        },
    }
}

/// Checks one statement of a user.
///
/// # Errors
/// When a privilege is missing.
pub fn authorize_statement(
    identity: &Identity,
    statement: &Statement,
    database: &str,
) -> Result<(), Forbidden> {
    let mut requirements = required_privileges(statement, database);
    if identity.token_id().is_some() && matches!(statement, Statement::CreateContinuousQuery(_)) {
        // The query would run with the rights of the token's user, and outlive the token.
        requirements.insert(0, RequiredPrivilege::Admin);
    }
    if identity.token_id().is_some() && matches!(statement, Statement::ShowQueries) {
        // A token may have no right on a whole database, and the list shows only what it may see.
        requirements.clear();
    }
    for requirement in requirements {
        let (is_granted, privilege) = match &requirement {
            RequiredPrivilege::Admin => (identity.is_admin(), "admin privilege".to_string()),
            RequiredPrivilege::Read(name) => (identity.can_read(name), format!("READ on {name}")),
            RequiredPrivilege::Write(name) => {
                (identity.can_write(name), format!("WRITE on {name}"))
            }
            RequiredPrivilege::All(name) => (
                identity.can_read(name) && identity.can_write(name),
                format!("ALL on {name}"),
            ),
        };
        if !is_granted {
            return Err(Forbidden::statement(identity, statement, privilege));
        }
    }
    Ok(())
}

/// Returns true if a user may see the text of a query. The text can contain values from the databases it refers to.
#[must_use]
pub fn may_see_query(identity: &Identity, query: &Query, database: &str) -> bool {
    let requirements = query.statements.iter();
    let mut requirements =
        requirements.flat_map(|statement| required_privileges(statement, database));
    requirements.all(|requirement| match requirement {
        RequiredPrivilege::Admin => identity.is_admin(),
        RequiredPrivilege::Read(name)
        | RequiredPrivilege::Write(name)
        | RequiredPrivilege::All(name) => identity.can_read(&name),
    })
}

/// Checks that a user may write to a database.
///
/// # Errors
/// When the user lacks the privilege.
pub fn may_write(identity: &Identity, database: &str) -> Result<(), Forbidden> {
    check_access(
        identity,
        identity.can_write(database),
        Action::Write,
        database,
    )
}

/// Checks that a user may read from a database.
///
/// # Errors
/// When the user lacks the privilege.
pub fn may_read(identity: &Identity, database: &str) -> Result<(), Forbidden> {
    check_access(
        identity,
        identity.can_read(database),
        Action::Read,
        database,
    )
}

/// Checks that a user may read or write a policy. For `None`, any policy will do, so the default must be checked later.
///
/// # Errors
/// When the user lacks the right.
pub fn may_use_policy(
    identity: &Identity,
    action: Action,
    database: &str,
    policy: Option<&str>,
) -> Result<(), Forbidden> {
    let is_granted = identity.can_use_policy(action, database, policy);
    check_access(identity, is_granted, action, database)
}

fn check_access(
    identity: &Identity,
    is_granted: bool,
    action: Action,
    database: &str,
) -> Result<(), Forbidden> {
    if is_granted {
        return Ok(());
    }
    Err(Forbidden::points(identity, action, database))
}

#[cfg(test)]
#[path = "authorize_tests.rs"]
mod tests;
